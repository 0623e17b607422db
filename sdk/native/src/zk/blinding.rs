//! The two random numbers of a proof.
//!
//! Two different proofs that shared them would give their witnesses away (threat Z21). They come
//! from the system, unless a test network has a seed. Then they are a hash of the seed, the key and
//! the whole witness, like the nonces of RFC 6979: equal numbers then give the same proof again.
//! Whoever knows the seed can test a guess of the witness, so such a proof hides nothing.

use ark_bn254::{Bn254, Fr};
use ark_ff::{BigInteger, PrimeField, UniformRand};
use ark_groth16::VerifyingKey;
use bitcoin::hashes::{Hash, HashEngine, sha256};
use rand::SeedableRng;
use rand::rngs::OsRng;
use rand_chacha::ChaCha20Rng;

use super::points::serialize;
use super::setup::draw;
use crate::edge::Outcome;

/// Makes a test network's proofs the same in each run.
pub type Seed = [u8; 32];

/// Who makes the proof. The two use their numbers differently, so they must not share them.
#[derive(Clone, Copy)]
pub enum Purpose {
    /// A real proof.
    Prover,
    /// A proof from the secrets of the setup.
    Simulator,
}

/// Returns the numbers for one proof. The verifying key stands for the circuit.
pub fn draw_blinding(
    seed: Option<Seed>,
    purpose: Purpose,
    key: &VerifyingKey<Bn254>,
    wires: &[Fr],
) -> Outcome<(Fr, Fr)> {
    let Some(seed) = seed else {
        return Ok((Fr::rand(&mut OsRng), Fr::rand(&mut OsRng)));
    };
    let mut engine = sha256::Hash::engine();
    engine.input(b"grail/groth16/blinding/1");
    engine.input(&[purpose as u8]);
    engine.input(&seed);
    engine.input(sha256::Hash::hash(&serialize(key)?).as_byte_array());
    for wire in wires {
        engine.input(&wire.into_bigint().to_bytes_le());
    }
    let mut stream = ChaCha20Rng::from_seed(sha256::Hash::from_engine(engine).to_byte_array());
    Ok((draw(&mut stream), draw(&mut stream)))
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;
    use crate::zk::r1cs::tests::multiplier;
    use crate::zk::setup::keys;

    fn numbers(seed: Option<u8>, purpose: Purpose, setup: u8, wires: [u64; 4]) -> [Fr; 2] {
        let key = keys(&multiplier(), &[setup; 32], None).unwrap().vk;
        let seed = seed.map(|byte| [byte; 32]);
        draw_blinding(seed, purpose, &key, &wires.map(Fr::from))
            .unwrap()
            .into()
    }

    #[test]
    fn a_seed_repeats_the_numbers_of_one_proof() {
        let draw = || numbers(Some(1), Purpose::Prover, 1, [1, 33, 3, 11]);
        assert_eq!(draw(), draw());
    }

    #[test]
    fn z21_no_two_different_proofs_share_a_number() {
        let all = [
            numbers(Some(1), Purpose::Prover, 1, [1, 33, 3, 11]),
            numbers(Some(2), Purpose::Prover, 1, [1, 33, 3, 11]),
            numbers(Some(1), Purpose::Simulator, 1, [1, 33, 3, 11]),
            numbers(Some(1), Purpose::Prover, 2, [1, 33, 3, 11]),
            numbers(Some(1), Purpose::Prover, 1, [1, 33, 11, 3]),
            numbers(None, Purpose::Prover, 1, [1, 33, 3, 11]),
            numbers(None, Purpose::Prover, 1, [1, 33, 3, 11]),
        ];
        let distinct: HashSet<_> = all.iter().flatten().collect();
        assert_eq!(distinct.len(), 2 * all.len());
    }
}
