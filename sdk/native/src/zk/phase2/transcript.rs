//! The hashes that chain contributions, and the check of each link.

use std::collections::HashSet;

use ark_bn254::{Fq, Fq2, Fr, G1Affine, G2Affine};
use ark_ec::AffineRepr;
use ark_ff::{BigInteger256, PrimeField};
use bitcoin::hashes::{Hash, sha256};
use blake2::{Blake2b512, Digest};
use rand::{RngCore, SeedableRng};
use rand_chacha::ChaCha20Rng;

use super::file::{Contribution, Key, at};
use super::require;
use crate::edge::Outcome;
use crate::zk::field;
use crate::zk::montgomery::{G1_SIZE, G2_SIZE, g1, g2_in_subgroup, reduced};
use crate::zk::reader::Reader;
use crate::zk::weights::same_pairing;

/// The beacons of one key may ask for 2^this hashes in all, which take seconds.
const MAX_BEACON_POWER: u32 = 26;

/// A running BLAKE2b hash.
#[derive(Clone, Default)]
pub struct Transcript(Blake2b512);

impl Transcript {
    /// Adds bytes as they are.
    pub fn bytes(&mut self, raw: &[u8]) {
        self.0.update(raw);
    }

    /// Adds stored points of `size` bytes. They are hashed as plain big-endian numbers, in G2 with
    /// the imaginary parts first. The identity is hashed as zeros.
    pub fn points(&mut self, raw: &[u8], size: usize) {
        for coordinate in raw.chunks(size / 2) {
            for number in coordinate.chunks(field::SIZE).rev() {
                for word in reduced(number).into_bigint().0.iter().rev() {
                    self.0.update(word.to_be_bytes());
                }
            }
        }
    }

    /// Adds a contribution, without its name.
    pub fn add(&mut self, link: &Contribution<'_>) {
        self.points(&[link.delta, link.s, link.s_x].concat(), G1_SIZE);
        self.points(link.r_x, G2_SIZE);
        self.bytes(link.transcript);
    }

    /// The hash that the next contribution must show, if it has these points.
    pub fn next(&self, s: &[u8], s_x: &[u8]) -> Vec<u8> {
        let mut own = self.clone();
        own.points(&[s, s_x].concat(), G1_SIZE);
        own.hash()
    }

    /// The hash of all that was added.
    pub fn hash(self) -> Vec<u8> {
        self.0.finalize().to_vec()
    }
}

/// The hash by which a contributor finds his contribution.
pub fn hash_of(link: &Contribution<'_>) -> Vec<u8> {
    let mut own = Transcript::default();
    own.add(link);
    own.hash()
}

/// Numbers and points that follow from a hash, drawn as snarkjs draws them.
struct Draws(ChaCha20Rng);

impl Draws {
    /// The key of the stream is the hash's first eight big-endian words.
    fn new(hash: &[u8]) -> Self {
        let byte = |place: usize| hash.get(place ^ 3).copied().unwrap_or_default();
        Self(ChaCha20Rng::from_seed(std::array::from_fn(byte)))
    }

    /// A number below the modulus, which stands for an element in Montgomery form.
    fn below(&mut self, modulus: BigInteger256) -> BigInteger256 {
        loop {
            let [a, b, c, d] = [(); 4].map(|()| self.0.next_u64().rotate_left(32));
            let number = BigInteger256::new([a, b, c, d & (u64::MAX >> 2)]);
            if number < modulus {
                return number;
            }
        }
    }

    fn fq(&mut self) -> Fq {
        Fq::new_unchecked(self.below(Fq::MODULUS))
    }

    fn sign(&mut self) -> bool {
        self.0.next_u32() & 1 == 1
    }
}

/// The point of G2 that a transcript determines. Nobody knows its logarithm.
pub fn challenge(transcript: &[u8]) -> G2Affine {
    let mut draws = Draws::new(transcript);
    loop {
        let x = Fq2::new(draws.fq(), draws.fq());
        if let Some(point) = G2Affine::get_point_from_x_unchecked(x, draws.sign()) {
            return point.mul_by_cofactor();
        }
    }
}

/// The number x and the point s that follow from a beacon's value.
fn of_beacon(value: &[u8], hashes: u64) -> (Fr, G1Affine) {
    let again = |hash: sha256::Hash, _| sha256::Hash::hash(hash.as_byte_array());
    let hash = (1..hashes).fold(sha256::Hash::hash(value), again);
    let mut draws = Draws::new(hash.as_byte_array());
    let x = Fr::new_unchecked(draws.below(Fr::MODULUS));
    loop {
        if let Some(s) = G1Affine::get_point_from_x_unchecked(draws.fq(), draws.sign()) {
            return (x, s);
        }
    }
}

/// The state after some contributions that hold.
struct Chain<'a> {
    transcript: Transcript,
    delta: G1Affine,
    /// The points s so far.
    seen: HashSet<&'a [u8]>,
    /// How many more hashes beacons may ask for.
    hashes_left: u64,
}

impl<'a> Chain<'a> {
    fn follow(&mut self, link: &Contribution<'a>) -> Outcome<()> {
        let point = |raw| g1(&mut Reader::new("its proof", raw));
        let (delta, s, s_x) = (point(link.delta)?, point(link.s)?, point(link.s_x)?);
        let r_x = g2_in_subgroup(&mut Reader::new("its proof", link.r_x))?;
        let text = "it repeats the beacon or the proof of an earlier contribution";
        require(self.seen.insert(link.s), "Reused", text)?;
        let text = "it was made for another key, or after other contributions";
        let expected = self.transcript.next(link.s, link.s_x);
        require(expected == link.transcript, "Transcript", text)?;
        let changes = !s.is_zero() && !s_x.is_zero() && s.x != s_x.x;
        require(changes, "Proof", "its secret is 0, 1 or -1")?;
        let r = challenge(link.transcript);
        let text = "it does not prove that the contributor knew the secret";
        require(same_pairing(s, r_x, s_x, r), "Proof", text)?;
        let text = "its delta is not the one before it times its secret";
        require(same_pairing(self.delta, r_x, delta, r), "Link", text)?;
        if let Some((value, power)) = link.beacon {
            let hashes = 1u64.checked_shl(power.into()).unwrap_or(u64::MAX);
            let text = format!(
                "it asks for 2^{power} hashes, expected at most 2^{MAX_BEACON_POWER} in all beacons"
            );
            require(hashes <= self.hashes_left, "Beacon", &text)?;
            self.hashes_left -= hashes;
            let (x, drawn) = of_beacon(value, hashes);
            let text = "its secret does not follow from the beacon's value";
            require(drawn == s && s * x == s_x, "Beacon", text)?;
        }
        self.transcript.add(link);
        self.delta = delta;
        Ok(())
    }
}

/// Verifies a key's contributions one after another. Returns the last delta.
pub fn last_delta(key: &Key<'_>) -> Outcome<G1Affine> {
    let mut chain = Chain {
        transcript: Transcript::default(),
        delta: G1Affine::generator(),
        seen: HashSet::new(),
        hashes_left: 1 << MAX_BEACON_POWER,
    };
    chain.transcript.bytes(key.circuit_hash);
    for (index, link) in key.contributions.iter().enumerate() {
        chain.follow(link).map_err(|fault| at(index, fault))?;
    }
    Ok(chain.delta)
}
