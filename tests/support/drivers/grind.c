/* Searches the nonce of a block header, 16 nonces at a time. SHA-256 as in FIPS 180-4. */
#include <stdint.h>

#define LANES 16
typedef uint32_t words __attribute__((vector_size(4 * LANES)));
#define ROTATED(x, n) ((x) >> (n) | (x) << (32 - (n)))

/* Compresses the block `w` into `state`. `k` has the 64 round constants. */
static inline __attribute__((always_inline)) void compress(words *state, words *w, const uint32_t *k) {
    words a = state[0], b = state[1], c = state[2], d = state[3];
    words e = state[4], f = state[5], g = state[6], h = state[7];
#pragma GCC unroll 64
    for (int t = 0; t < 64; t++) {
        if (t >= 16) {
            words x = w[(t - 15) % 16], y = w[(t - 2) % 16];
            w[t % 16] += (ROTATED(x, 7) ^ ROTATED(x, 18) ^ x >> 3) + w[(t - 7) % 16]
                       + (ROTATED(y, 17) ^ ROTATED(y, 19) ^ y >> 10);
        }
        words t1 = h + (ROTATED(e, 6) ^ ROTATED(e, 11) ^ ROTATED(e, 25)) + ((e & f) ^ (~e & g))
                 + k[t] + w[t % 16];
        words t2 = (ROTATED(a, 2) ^ ROTATED(a, 13) ^ ROTATED(a, 22)) + ((a & b) | (c & (a | b)));
        h = g, g = f, f = e, e = d + t1, d = c, c = b, b = a, a = t1 + t2;
    }
    state[0] += a, state[1] += b, state[2] += c, state[3] += d;
    state[4] += e, state[5] += f, state[6] += g, state[7] += h;
}

/* Returns a last word with which the top 32 bits of the header's hash are below `limit`, or -1.
   `header` has the first 19 words, and `initial` the initial state of SHA-256. */
int64_t grind(const uint32_t *header, uint32_t limit, const uint32_t *initial, const uint32_t *k) {
    const words zero = {0}, lane = {0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15};
    words middle[8], first[16];
    for (int i = 0; i < 8; i++) middle[i] = zero + initial[i];
    for (int i = 0; i < 16; i++) first[i] = zero + header[i];
    compress(middle, first, k);
    for (int64_t nonce = 0; nonce < 1LL << 32; nonce += LANES) {
        words inner[8], outer[8], w[16];
        for (int i = 0; i < 16; i++) w[i] = zero + (i < 3 ? header[16 + i] : 0);
        for (int i = 0; i < 8; i++) inner[i] = middle[i], outer[i] = zero + initial[i];
        w[3] = lane + (uint32_t)nonce, w[4] = zero + 0x80000000u, w[15] = zero + 640;
        compress(inner, w, k);
        for (int i = 0; i < 16; i++) w[i] = i < 8 ? inner[i] : zero;
        w[8] = zero + 0x80000000u, w[15] = zero + 256;
        compress(outer, w, k);
        for (int i = 0; i < LANES; i++)
            if (__builtin_bswap32(outer[7][i]) < limit) return nonce + i;
    }
    return -1;
}
