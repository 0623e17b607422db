//! Inverses in the field of the curve's coordinates, several times as fast as arkworks' own.
//!
//! Does division steps (Bernstein and Yang, TCHES 2019), 62 at a time: the lowest bits alone decide
//! the next steps. So the steps are found with single words, and then applied to the whole numbers
//! at once. As in libsecp256k1, this is not constant in time.

#![allow(clippy::indexing_slicing)] // each index is below a constant length

use std::array::from_fn;

use ark_bn254::{Fq, Fq2, FqConfig};
use ark_ff::{BigInt, BigInteger, Field, MontConfig, PrimeField};

/// Bits of a limb, and steps that are done at once.
const BITS: u32 = 62;
const MASK: i64 = (1 << BITS) - 1;
/// A number in limbs, of which the highest has the sign.
type Limbs = [i64; 5];

const MODULUS: Limbs = limbs(&Fq::MODULUS.0);
/// 1 / p modulo 2^62.
const INVERSE: i64 = FqConfig::INV.wrapping_neg() as i64 & MASK;
/// 2^256 as a field element.
const RADIX: Fq = Fq::new_unchecked(FqConfig::R2);

const fn limbs([a, b, c, d]: &[u64; 4]) -> Limbs {
    [
        *a as i64 & MASK,
        (*a >> 62 | *b << 2) as i64 & MASK,
        (*b >> 60 | *c << 4) as i64 & MASK,
        (*c >> 58 | *d << 6) as i64 & MASK,
        (*d >> 56) as i64,
    ]
}

/// Fields whose inverses are found here.
pub trait Invertible: Field {
    /// The inverse; None for zero.
    fn inverted(&self) -> Option<Self>;
}

impl Invertible for Fq {
    fn inverted(&self) -> Option<Self> {
        // in Montgomery's form the number is x 2^256, and its inverse lacks 2^512
        let inverse = number(&self.0)?;
        Self::from_bigint(inverse).map(|inverse| inverse * RADIX)
    }
}

impl Invertible for Fq2 {
    fn inverted(&self) -> Option<Self> {
        let norm = (self.c0.square() + self.c1.square()).inverted()?;
        Some(Self::new(self.c0 * norm, -self.c1 * norm))
    }
}

/// Inverts all elements that are not zero, by one inversion (Montgomery's trick).
pub fn invert<F: Invertible>(elements: &mut [F]) {
    let mut product = F::ONE;
    let mut before = Vec::with_capacity(elements.len());
    for element in elements.iter() {
        before.push(product);
        if !element.is_zero() {
            product *= element;
        }
    }
    let mut inverse = product.inverted().unwrap_or_default(); // a product of elements not zero
    for (element, before) in elements.iter_mut().zip(before).rev() {
        if !element.is_zero() {
            let own = inverse * before;
            inverse *= *element;
            *element = own;
        }
    }
}

/// The inverse of a number modulo p.
fn number(x: &BigInt<4>) -> Option<BigInt<4>> {
    if x.is_zero() {
        return None;
    }
    // f and g are d x and e x modulo p; steps take g to 0, and f to the greatest common divisor, 1
    // or -1
    let (mut f, mut g) = (MODULUS, limbs(&x.0));
    let (mut d, mut e) = ([0; 5], [1, 0, 0, 0, 0]);
    let mut eta = -1;
    while g != [0; 5] {
        let steps = Steps::find(&mut eta, f[0] as u64, g[0] as u64);
        steps.divide(&mut f, &mut g, [0; 2]);
        // d and e stay above -2 p and below p
        let below = |a: i64, b: i64| (a & (d[4] >> 63)) + (b & (e[4] >> 63));
        let mut times = [below(steps.u, steps.v), below(steps.q, steps.r)];
        let lowest = steps.lowest(d[0], e[0]);
        for (times, lowest) in times.iter_mut().zip(lowest) {
            *times -= (INVERSE.wrapping_mul(lowest).wrapping_add(*times)) & MASK;
        }
        steps.divide(&mut d, &mut e, times);
    }
    let sign = f[4] >> 63 | 1;
    let mut carry = 0;
    let [a, b, c, d, e]: [u64; 5] = from_fn(|i| {
        let sum = i128::from(sign * d[i]) + 2 * i128::from(MODULUS[i]) + carry;
        carry = sum >> BITS;
        sum as u64 & MASK as u64
    });
    let words = [
        a | b << 62,
        b >> 2 | c << 60,
        c >> 4 | d << 58,
        d >> 6 | e << 56,
    ];
    let mut inverse = BigInt(words);
    while inverse >= Fq::MODULUS {
        inverse.sub_with_borrow(&Fq::MODULUS);
    }
    Some(inverse)
}

/// What 62 steps do: (a, b) becomes (u a + v b, q a + r b) / 2^62.
struct Steps {
    u: i64,
    v: i64,
    q: i64,
    r: i64,
}

impl Steps {
    /// The steps for these lowest bits. `eta` tells how far g is ahead of f.
    fn find(eta: &mut i64, mut f: u64, mut g: u64) -> Self {
        let (mut u, mut v, mut q, mut r) = (1i64, 0i64, 0i64, 1i64);
        let mut left = BITS;
        loop {
            let zeros = (g | u64::MAX << left).trailing_zeros();
            g >>= zeros;
            (u, v) = (u << zeros, v << zeros);
            *eta -= i64::from(zeros);
            left -= zeros;
            if left == 0 {
                return Self { u, v, q, r };
            }
            if *eta < 0 {
                *eta = -*eta;
                (f, g) = (g, f.wrapping_neg());
                (u, q) = (q, -u);
                (v, r) = (r, -v);
            }
            // -g / f modulo 64: that many f clear up to six bits of g
            let bits = (*eta as u64 + 1).min(u64::from(left)).min(6);
            let square = f.wrapping_mul(f).wrapping_sub(2);
            let times = f.wrapping_mul(g).wrapping_mul(square) & ((1 << bits) - 1);
            g = g.wrapping_add(f.wrapping_mul(times));
            q += u * times as i64;
            r += v * times as i64;
        }
    }

    /// The lowest words of u a + v b and of q a + r b.
    fn lowest(&self, a: i64, b: i64) -> [i64; 2] {
        let sum = |u: i64, v: i64| u.wrapping_mul(a).wrapping_add(v.wrapping_mul(b));
        [sum(self.u, self.v), sum(self.q, self.r)]
    }

    /// Applies the steps. Adds the multiple of p that makes the division exact.
    fn divide(&self, a: &mut Limbs, b: &mut Limbs, times: [i64; 2]) {
        let wide = |x: i64, y: i64| i128::from(x).wrapping_mul(i128::from(y));
        let (mut first, mut second) = (0i128, 0i128);
        for i in 0..5 {
            let (x, y, p) = (a[i], b[i], MODULUS[i]);
            first += wide(self.u, x) + wide(self.v, y) + wide(times[0], p);
            second += wide(self.q, x) + wide(self.r, y) + wide(times[1], p);
            if i > 0 {
                a[i - 1] = first as i64 & MASK;
                b[i - 1] = second as i64 & MASK;
            }
            (first, second) = (first >> BITS, second >> BITS);
        }
        (a[4], b[4]) = (first as i64, second as i64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::zk::scalars::tests::stream;
    use ark_ff::{AdditiveGroup, UniformRand};

    #[test]
    fn agrees_with_arkworks() {
        let mut stream = stream();
        let powers = (0..254).map(|power| Fq::from(2u64).pow([power]));
        let mut all: Vec<Fq> = (0..100u64).map(Fq::from).chain(powers).collect();
        all.extend(all.clone().iter().map(|element| -*element));
        // numbers that are small as they lie in memory
        all.extend((0..100u64).map(|low| Fq::new_unchecked(BigInt::from(low))));
        all.extend((0..5_000).map(|_| Fq::rand(&mut stream)));
        for element in &all {
            assert_eq!(element.inverted(), element.inverse(), "{element}");
        }
        for pair in all.as_chunks::<2>().0 {
            let element = Fq2::new(pair[0], pair[1]);
            assert_eq!(element.inverted(), element.inverse(), "{element}");
        }
    }

    #[test]
    fn many_at_once_and_zeros_stay() {
        let mut stream = stream();
        let mut elements: Vec<Fq> = (0..20).map(|_| Fq::rand(&mut stream)).collect();
        elements[3] = Fq::ZERO;
        let expected: Vec<Fq> = elements
            .iter()
            .map(|x| x.inverse().unwrap_or_default())
            .collect();
        invert(&mut elements);
        assert_eq!(elements, expected);
    }
}
