//! Whether proofs hold: one at a time, or many in one equation.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use ark_bn254::{Bn254, Fq12, Fr, G1Projective};
use ark_ec::CurveGroup;
use ark_ff::{AdditiveGroup, Field, UniformRand};
use ark_groth16::VerifyingKey;
use rand::rngs::OsRng;

use super::gnark;
use super::pairing::{Lines, Pair, product_is};
use super::points::{CheckedProof, check_key, parse_key};
use super::prepared_key::PreparedKey;
use crate::edge::{Fault, Outcome};

/// Prepared keys that are kept. A key takes some 45 kB, and 1 kB for each public input.
const KEPT_KEYS: usize = 128;

type Prepared = Arc<PreparedKey>;

/// Prepared keys by their whole bytes, so that no other key can be met by chance (threat Z24).
#[derive(Default)]
struct KeyCache {
    clock: u64,
    keys: HashMap<Vec<u8>, (u64, Prepared)>,
}

impl KeyCache {
    fn get(&mut self, raw: &[u8]) -> Option<Prepared> {
        self.clock += 1;
        let (used, prepared) = self.keys.get_mut(raw)?;
        *used = self.clock;
        Some(prepared.clone())
    }

    fn put(&mut self, raw: &[u8], prepared: &Prepared) {
        if self.keys.len() >= KEPT_KEYS {
            let oldest = self.keys.iter().min_by_key(|(_, (used, _))| *used);
            if let Some(oldest) = oldest.map(|(raw, _)| raw.clone()) {
                self.keys.remove(&oldest);
            }
        }
        self.keys
            .insert(raw.to_vec(), (self.clock, prepared.clone()));
    }
}

/// Prepares a key in this project's form.
fn prepared_key(raw: &[u8], publics: usize) -> Outcome<Prepared> {
    static CACHE: Mutex<Option<KeyCache>> = Mutex::new(None);
    prepared_by(&CACHE, parse_key, raw, publics)
}

/// Reads, checks and prepares a key, or finds it in the cache. Each format of keys has a cache of
/// its own.
///
/// Only keys that passed every check are kept, so a hit stands for the whole check.
fn prepared_by(
    kept: &Mutex<Option<KeyCache>>,
    parse: fn(&[u8]) -> Outcome<VerifyingKey<Bn254>>,
    raw: &[u8],
    publics: usize,
) -> Outcome<Prepared> {
    let cached = |work: &mut dyn FnMut(&mut KeyCache) -> Option<Prepared>| {
        let mut guard = kept.lock().unwrap_or_else(PoisonError::into_inner);
        work(guard.get_or_insert_with(KeyCache::default))
    };
    let prepared = match cached(&mut |cache| cache.get(raw)) {
        Some(prepared) => prepared,
        None => {
            let key = parse(raw)?;
            check_key(&key, key.gamma_abc_g1.len().saturating_sub(1))?;
            let prepared = Arc::new(PreparedKey::from(key));
            cached(&mut |cache| {
                cache.put(raw, &prepared);
                None
            });
            prepared
        }
    };
    let expected = prepared.publics();
    if publics != expected {
        return Err(Fault::input(format!(
            "public inputs: got {publics}, the key has {expected}"
        )));
    }
    Ok(prepared)
}

fn does_not_verify(what: impl std::fmt::Display) -> Fault {
    Fault::Proof(format!("{what} does not verify"))
}

/// Checks one proof against a prepared key.
pub fn check(key: &PreparedKey, publics: &[Fr], proof: &CheckedProof) -> Outcome<()> {
    let refused = || does_not_verify("proof");
    let input = key.input(publics).ok_or_else(refused)?;
    let pairs = [
        (proof.points.a, &proof.lines),
        (input, &key.gamma),
        (proof.points.c, &key.delta),
    ];
    if product_is(&pairs, &key.alpha_beta) {
        return Ok(());
    }
    Err(refused())
}

/// Checks one proof.
pub fn verify(key: &[u8], publics: &[Fr], proof: &CheckedProof) -> Outcome<()> {
    check(&*prepared_key(key, publics.len())?, publics, proof)
}

/// Checks one proof that gnark wrote, by a key in gnark's form.
pub fn verify_gnark(key: &[u8], publics: &[Fr], proof: &[u8]) -> Outcome<()> {
    static CACHE: Mutex<Option<KeyCache>> = Mutex::new(None);
    let key = prepared_by(&CACHE, gnark::parse_key, key, publics.len())?;
    check(&key, publics, &gnark::parse_proof(proof)?)
}

/// A proof, its key's bytes and its public inputs.
pub struct Statement {
    /// The verifying key.
    pub key: Vec<u8>,
    /// Public inputs.
    pub publics: Vec<Fr>,
    /// The proof.
    pub proof: CheckedProof,
}

/// What the statements of one key add up to.
struct Sum {
    key: Prepared,
    /// Weight of alpha and beta, and of IC's first point.
    weight: Fr,
    publics: Vec<Fr>,
    c: G1Projective,
}

/// Whether the sum of all proofs' equations, each times its weight, holds.
fn sum_holds(statements: &[Statement], weights: &[Fr]) -> Outcome<bool> {
    let mut sums: HashMap<&[u8], Sum> = HashMap::new();
    let mut left: Vec<G1Projective> = Vec::new();
    let mut right: Vec<&Lines> = Vec::new();
    for (statement, z) in statements.iter().zip(weights) {
        let key = prepared_key(&statement.key, statement.publics.len())?;
        left.push(statement.proof.points.a * z);
        right.push(&statement.proof.lines);
        let sum = sums.entry(&statement.key).or_insert_with(|| Sum {
            key,
            weight: Fr::ZERO,
            publics: vec![Fr::ZERO; statement.publics.len()],
            c: G1Projective::ZERO,
        });
        sum.weight += z;
        sum.c += statement.proof.points.c * z;
        for (total, public) in sum.publics.iter_mut().zip(&statement.publics) {
            *total += *z * public;
        }
    }
    let sums: Vec<Sum> = sums.into_values().collect();
    let beta: Vec<Lines> = sums.iter().map(|sum| sum.key.vk.beta_g2.into()).collect();
    for (sum, beta) in sums.iter().zip(&beta) {
        let vk = &sum.key.vk;
        let input = sum.key.weighted_input(sum.weight, &sum.publics);
        left.push(input.ok_or_else(|| does_not_verify("batch"))?);
        right.push(&sum.key.gamma);
        left.push(sum.c);
        right.push(&sum.key.delta);
        left.push(vk.alpha_g1 * -sum.weight);
        right.push(beta);
    }
    let left = G1Projective::normalize_batch(&left);
    let pairs: Vec<Pair<'_>> = left.into_iter().zip(right).collect();
    Ok(product_is(&pairs, &Fq12::ONE))
}

/// Checks many proofs in one equation, each weighted by 128 fresh bits.
///
/// A batch in which a proof is false passes with probability 2^-128, whatever the proofs are: the
/// weights are drawn after the proofs are fixed (threat Z23). A failure does not tell which proof
/// is false.
pub fn verify_batch(statements: &[Statement]) -> Outcome<()> {
    let draw = |_: &Statement| Fr::from(u128::rand(&mut OsRng));
    let weights: Vec<Fr> = statements.iter().map(draw).collect();
    if sum_holds(statements, &weights)? {
        return Ok(());
    }
    Err(does_not_verify("batch"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::zk::points::{parse_proof, serialize};
    use crate::zk::prover::Prover;
    use crate::zk::scalars::tests::stream;
    use crate::zk::{r1cs, setup};
    use ark_bn254::G1Affine;
    use ark_ec::AffineRepr;
    use ark_groth16::{Groth16, PreparedVerifyingKey, Proof, prepare_verifying_key};
    use ark_serialize::CanonicalDeserialize;
    use rand::Rng;

    fn statement(left: u64, right: u64) -> Statement {
        let circuit = r1cs::tests::multiplier();
        let keys = setup::keys(&circuit, &[7; 32], None).unwrap();
        let prover = Prover::new(&circuit, &keys.serialize().unwrap()).unwrap();
        let wires = [1, left * right, left, right].map(Fr::from);
        let (proof, publics) = prover.prove(&wires, None).unwrap();
        Statement {
            key: serialize(&keys.vk).unwrap(),
            publics,
            proof: CheckedProof::new(proof).unwrap(),
        }
    }

    fn one(statement: &Statement) -> Outcome<()> {
        verify(&statement.key, &statement.publics, &statement.proof)
    }

    #[test]
    fn test_z23_a_cancelling_pair_is_refused() {
        let mut pair = [statement(3, 11), statement(5, 7)];
        let shift = G1Affine::generator();
        let [first, second] = pair.each_mut().map(|stated| &mut stated.proof.points.c);
        *first = (*first + shift).into_affine();
        *second = (*second - shift).into_affine();
        // with predictable weights the two faults cancel
        assert_eq!(sum_holds(&pair, &[Fr::ONE, Fr::ONE]), Ok(true));
        assert!(matches!(verify_batch(&pair), Err(Fault::Proof(_))));
        assert!(one(&pair[0]).is_err() && one(&pair[1]).is_err());
    }

    #[test]
    fn test_z14_a_rerandomized_proof_says_the_same() {
        let mut stated = statement(3, 11);
        let key = parse_key(&stated.key).unwrap();
        let again = Groth16::<Bn254>::rerandomize_proof(&key, &stated.proof.points, &mut OsRng);
        assert_ne!(again, stated.proof.points);
        stated.proof = CheckedProof::new(again).unwrap();
        assert_eq!(one(&stated), Ok(()));
        stated.publics[0] += Fr::ONE;
        assert!(one(&stated).is_err());
    }

    /// Whether arkworks reads this proof from exactly these bytes, and verifies it.
    fn plainly(key: &PreparedVerifyingKey<Bn254>, publics: &[Fr], raw: &[u8]) -> bool {
        let Ok(proof) = Proof::<Bn254>::deserialize_compressed(raw) else {
            return false;
        };
        let identity = proof.a.is_zero() || proof.b.is_zero() || proof.c.is_zero();
        let exact = serialize(&proof).unwrap() == raw;
        exact && !identity && Groth16::<Bn254>::verify_proof(key, &proof, publics).unwrap()
    }

    #[test]
    fn verdicts_are_those_of_arkworks() {
        let mut stream = stream();
        let (stated, other) = (statement(3, 11), statement(11, 3));
        let key = prepare_verifying_key(&parse_key(&stated.key).unwrap());
        let raws = [&stated, &other].map(|stated| serialize(&stated.proof.points).unwrap());
        let (mut held, mut batches) = (0, 0);
        for round in 0..400 {
            let mut raw = raws[round % 2].clone();
            match round % 8 {
                0 | 1 => raw[stream.gen_range(0..128)] ^= 1 << stream.gen_range(0..8),
                2 | 3 => raw[31] ^= 0x80, // -A
                4 => (raw[31], raw[95]) = (raw[31] ^ 0x80, raw[95] ^ 0x80), // -A and -B
                5 => raw[..32].copy_from_slice(&raws[0][..32]),
                6 => raw[[31, 95, 127][round % 3]] = 0x40, // the identity, or nearly
                _ => (),
            }
            let publics = [stated.publics[0] + Fr::from(u64::from(round % 16 == 7))];
            let expected = plainly(&key, &publics, &raw);
            held += u32::from(expected);
            let Ok(proof) = parse_proof(&raw) else {
                assert!(!expected, "{raw:?}");
                continue;
            };
            let ours = verify(&stated.key, &publics, &proof).is_ok();
            assert_eq!(ours, expected, "{raw:?}");
            let alone = Statement {
                key: stated.key.clone(),
                publics: publics.to_vec(),
                proof,
            };
            assert_eq!(verify_batch(&[alone]).is_ok(), expected, "{raw:?}");
            batches += 1;
        }
        assert!(held > 50 && batches > 150, "{held} held of {batches}");
    }

    #[test]
    fn an_empty_batch_holds_and_a_full_one_too() {
        assert_eq!(verify_batch(&[]), Ok(()));
        assert_eq!(verify_batch(&[statement(3, 11), statement(5, 7)]), Ok(()));
    }

    #[test]
    fn test_z11_points_outside_the_subgroup_are_refused() {
        let stated = statement(3, 11);
        let good = serialize(&stated.proof.points).unwrap();
        // B's x counted up until it is on the twist's curve, where the subgroup is a tiny part
        let (mut raw, mut met) = (good.clone(), 0);
        for x in 1..=40u8 {
            raw[32..96].fill(0);
            raw[32] = x;
            let b = ark_bn254::G2Affine::get_point_from_x_unchecked(u64::from(x).into(), false);
            if let Some(b) = b {
                assert!(b.is_on_curve() && !b.is_in_correct_subgroup_assuming_on_curve());
                met += 1;
            }
            assert!(matches!(parse_proof(&raw), Err(Fault::Proof(_))), "{x}");
        }
        assert!(met > 10);
        assert!(parse_proof(&good).is_ok());
    }

    #[test]
    fn test_z24_the_cache_is_bounded_and_keeps_the_last() {
        let key = |n: u64| n.to_le_bytes();
        let stated = statement(3, 11);
        let prepared = prepared_key(&stated.key, 1).unwrap();
        let mut cache = KeyCache::default();
        for n in 0..1000 {
            cache.put(&key(n), &prepared);
            assert!(cache.get(&key(0)).is_some(), "{n}: used again and again");
        }
        assert_eq!(cache.keys.len(), KEPT_KEYS);
        assert!(cache.get(&key(999)).is_some());
        assert!(cache.get(&key(500)).is_none());
    }
}
