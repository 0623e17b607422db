//! Groth16's keys from a seed: for development, since whoever knows the seed can forge.

use ark_bn254::{Bn254, Fr, G1Affine, G2Affine};
use ark_ec::{AffineRepr, CurveGroup};
use ark_ff::{AdditiveGroup, Field, PrimeField, Zero};
use ark_groth16::{ProvingKey, VerifyingKey};
use ark_poly::{EvaluationDomain, GeneralEvaluationDomain};
use bitcoin::hashes::{Hash, sha256};
use rand::{RngCore, SeedableRng};
use rand_chacha::ChaCha20Rng;

use super::multiples::Multiples;
use super::r1cs::{Matrix, R1cs};
use crate::edge::{Fault, Outcome};

/// Tells these draws from other uses of the same seed.
const TAG: &[u8] = b"grail/groth16/setup/1";

/// 512 bits of the stream, reduced: uniform but for 2^-256, and the same on every machine.
pub fn draw(stream: &mut ChaCha20Rng) -> Fr {
    loop {
        let mut wide = [0u8; 64];
        stream.fill_bytes(&mut wide);
        let element = Fr::from_le_bytes_mod_order(&wide);
        if !element.is_zero() {
            return element;
        }
    }
}

/// The secrets of a setup. Only a setup whose secrets nobody knows can be trusted.
pub struct Secrets {
    /// The number behind the key's alpha.
    pub alpha: Fr,
    /// The number behind the key's beta.
    pub beta: Fr,
    /// The number behind the key's gamma.
    pub gamma: Fr,
    /// The number behind the key's delta.
    pub delta: Fr,
}

/// The SHA-256 of a circuit's bytes.
pub type Digest = [u8; 32];

/// The digest of a circuit, unless the caller has it: hashing takes longer than a verifying key.
pub fn digest(raw: &[u8], known: Option<Digest>) -> Digest {
    known.unwrap_or_else(|| sha256::Hash::hash(raw).to_byte_array())
}

/// Draws the secrets of a circuit's setup, and returns the stream for later draws.
///
/// The draws depend on the circuit, too. So different circuits get unrelated keys from one seed.
pub fn secrets(circuit: Digest, seed: &[u8]) -> Outcome<(Secrets, ChaCha20Rng)> {
    if seed.len() != 32 {
        return Err(Fault::input(format!(
            "setup seed: got {} bytes, expected 32",
            seed.len()
        )));
    }
    let own = sha256::Hash::hash(&[TAG, seed, &circuit].concat());
    let mut stream = ChaCha20Rng::from_seed(own.to_byte_array());
    let [alpha, beta, gamma, delta] = [(); 4].map(|()| draw(&mut stream));
    let drawn = Secrets {
        alpha,
        beta,
        gamma,
        delta,
    };
    Ok((drawn, stream))
}

/// The values of all wires' polynomials (u, v and w in the paper) at the secret tau.
struct Wires {
    domain: GeneralEvaluationDomain<Fr>,
    tau: Fr,
    a: Vec<Fr>,
    b: Vec<Fr>,
    c: Vec<Fr>,
}

impl Wires {
    /// Draws tau from the stream. Computes the values of the first `count` wires.
    fn new(system: &R1cs, stream: &mut ChaCha20Rng, count: usize) -> Outcome<Self> {
        let (instance, constraints) = (system.instance(), system.constraints);
        let domain = GeneralEvaluationDomain::<Fr>::new(constraints + instance)
            .ok_or_else(|| Fault::input("setup: too many constraints"))?;
        let tau = domain.sample_element_outside_domain(stream);
        let at_tau = domain.evaluate_all_lagrange_coefficients(tau);
        let sums = |matrix: &Matrix| {
            let mut sums = vec![Fr::ZERO; count];
            for (row, value) in system.rows(matrix).zip(&at_tau) {
                for (wire, coefficient) in row {
                    if let Some(sum) = sums.get_mut(*wire as usize) {
                        *sum += *value * coefficient;
                    }
                }
            }
            sums
        };
        let mut a = sums(&system.a);
        // The rows x_i * 0 = 0 follow the circuit's own, one for each public wire and one for the
        // constant. Without them a key would not bind a public input that no row uses.
        for (sum, value) in a
            .iter_mut()
            .zip(at_tau.iter().skip(constraints))
            .take(instance)
        {
            *sum += value;
        }
        let (b, c) = (sums(&system.b), sums(&system.c));
        Ok(Self {
            domain,
            tau,
            a,
            b,
            c,
        })
    }

    /// beta u + alpha v + w of each wire.
    fn joined(&self, drawn: &Secrets) -> Vec<Fr> {
        let sides = self.a.iter().zip(&self.b).zip(&self.c);
        let joined = sides.map(|((a, b), c)| drawn.beta * a + drawn.alpha * b + c);
        joined.collect()
    }
}

/// Makes the keys of a circuit.
pub fn keys(raw: &[u8], seed: &[u8], known: Option<Digest>) -> Outcome<ProvingKey<Bn254>> {
    let system = R1cs::parse(raw)?;
    let (drawn, mut stream) = secrets(digest(raw, known), seed)?;
    let wires = Wires::new(&system, &mut stream, system.wires)?;
    let joined = wires.joined(&drawn);
    let hidden = joined.get(system.instance()..).unwrap_or_default();
    let by_delta = inverse(drawn.delta)?;
    let hidden: Vec<Fr> = hidden.iter().map(|value| by_delta * value).collect();
    let first = wires.domain.evaluate_vanishing_polynomial(wires.tau) * by_delta;
    let powers = std::iter::successors(Some(first), |power| Some(wires.tau * power));
    let powers: Vec<Fr> = powers.take(wires.domain.size() - 1).collect();
    let one = Multiples::new(&G1Affine::generator());
    let two = Multiples::new(&G2Affine::generator());
    Ok(ProvingKey {
        vk: shown(&system, &drawn, &joined)?,
        beta_g1: (G1Affine::generator() * drawn.beta).into_affine(),
        delta_g1: (G1Affine::generator() * drawn.delta).into_affine(),
        a_query: one.by(&wires.a),
        b_g1_query: one.by(&wires.b),
        b_g2_query: two.by(&wires.b),
        h_query: one.by(&powers),
        l_query: one.by(&hidden),
    })
}

/// The verifying key alone, in a small part of the time: it has a point for each public wire.
pub fn verifying_key(
    raw: &[u8],
    seed: &[u8],
    known: Option<Digest>,
) -> Outcome<VerifyingKey<Bn254>> {
    let system = R1cs::parse(raw)?;
    let (drawn, mut stream) = secrets(digest(raw, known), seed)?;
    let joined = Wires::new(&system, &mut stream, system.instance())?.joined(&drawn);
    shown(&system, &drawn, &joined)
}

fn shown(system: &R1cs, drawn: &Secrets, joined: &[Fr]) -> Outcome<VerifyingKey<Bn254>> {
    let by_gamma = inverse(drawn.gamma)?;
    let (one, two) = (G1Affine::generator(), G2Affine::generator());
    let public = joined.iter().take(system.instance());
    Ok(VerifyingKey {
        alpha_g1: (one * drawn.alpha).into_affine(),
        beta_g2: (two * drawn.beta).into_affine(),
        gamma_g2: (two * drawn.gamma).into_affine(),
        delta_g2: (two * drawn.delta).into_affine(),
        gamma_abc_g1: public
            .map(|value| (one * (by_gamma * value)).into_affine())
            .collect(),
    })
}

fn inverse(secret: Fr) -> Outcome<Fr> {
    let inverse = secret.inverse();
    inverse.ok_or_else(|| Fault::input("setup: a secret is zero"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::zk::points::serialize;
    use crate::zk::proving_key;
    use crate::zk::r1cs::tests::{Row, file, multiplier};
    use ark_bn254::{G1Projective, G2Projective};
    use ark_ec::PrimeGroup;
    use ark_groth16::Groth16;
    use ark_relations::gr1cs::{
        ConstraintSynthesizer, ConstraintSystemRef, LinearCombination, SynthesisError, Variable,
    };
    use ark_relations::lc;

    /// Passes a parsed system to arkworks: each row once, in order.
    ///
    /// arkworks' reduction adds the rows x_i * 0 = 0 by itself, one per public input and one for
    /// the constant; without them a key would not bind a public input that no row uses.
    struct Restated<'a>(&'a R1cs);

    impl ConstraintSynthesizer<Fr> for Restated<'_> {
        fn generate_constraints(self, cs: ConstraintSystemRef<Fr>) -> Result<(), SynthesisError> {
            let unassigned = || Err(SynthesisError::AssignmentMissing);
            for _ in 1..self.0.instance() {
                let _ = cs.new_input_variable(unassigned)?;
            }
            for _ in self.0.instance()..self.0.wires {
                let _ = cs.new_witness_variable(unassigned)?;
            }
            let instance = self.0.instance();
            let combination = |terms: &[(u32, Fr)]| {
                let variable = |wire: u32| match wire as usize {
                    0 => Variable::One,
                    wire if wire < instance => Variable::instance(wire),
                    wire => Variable::witness(wire - instance),
                };
                let terms = terms.iter().map(|(wire, x)| (*x, variable(*wire)));
                let sum: LinearCombination<Fr> = lc!();
                terms.fold(sum, |mut sum, term| {
                    sum.0.push(term);
                    sum
                })
            };
            let [a, b, c] = [&self.0.a, &self.0.b, &self.0.c].map(|each| self.0.rows(each));
            for ((a, b), c) in a.zip(b).zip(c) {
                cs.enforce_r1cs_constraint(
                    || combination(a),
                    || combination(b),
                    || combination(c),
                )?;
            }
            Ok(())
        }
    }

    #[test]
    fn keys_are_those_that_arkworks_makes() {
        let row: Row<'_> = [&[(2, 1), (0, 5)], &[(3, 7), (1, 2)], &[(1, 1), (2, 3)]];
        for circuit in [multiplier(), file([4, 1, 0, 2], &[row; 300])] {
            let system = R1cs::parse(&circuit).unwrap();
            let (drawn, mut stream) = secrets(digest(&circuit, None), &[5; 32]).unwrap();
            let theirs = Groth16::<Bn254>::generate_parameters_with_qap(
                Restated(&system),
                drawn.alpha,
                drawn.beta,
                drawn.gamma,
                drawn.delta,
                G1Projective::generator(),
                G2Projective::generator(),
                &mut stream,
            );
            assert!(keys(&circuit, &[5; 32], None).unwrap() == theirs.unwrap());
        }
    }

    fn made(threads: usize, seed: u8) -> Vec<u8> {
        let row: Row<'_> = [&[(2, 1), (0, 5)], &[(3, 7)], &[(1, 1), (2, 3)]];
        let rows: Vec<Row<'_>> = vec![row; 300];
        let circuit = file([4, 1, 0, 2], &rows);
        let pool = rayon::ThreadPoolBuilder::new().num_threads(threads).build();
        let keys = pool.unwrap().install(|| keys(&circuit, &[seed; 32], None));
        proving_key::serialize(&keys.unwrap()).unwrap()
    }

    #[test]
    fn the_number_of_threads_changes_nothing() {
        let alone = made(1, 1);
        assert_eq!(alone, made(2, 1));
        assert_eq!(alone, made(7, 1));
        assert_ne!(alone, made(1, 2));
    }

    #[test]
    fn every_public_input_has_its_own_point() {
        // wires 1 to 3 are public and only the third is used: the added rows hold the others
        let circuit = file([5, 3, 0, 1], &[[&[(4, 1)], &[(4, 1)], &[(3, 1)]]]);
        let key = keys(&circuit, &[0; 32], None).unwrap().vk;
        assert_eq!(key.gamma_abc_g1.len(), 4);
        assert!(key.gamma_abc_g1.iter().all(|point| !point.is_zero()));
        assert_eq!(crate::zk::points::check_key(&key, 3), Ok(()));
        assert_eq!(serialize(&key).map(|raw| raw.len()), Ok(360));
    }

    #[test]
    fn the_verifying_key_alone_is_that_of_both() {
        let row: Row<'_> = [&[(2, 1), (0, 5)], &[(3, 7), (1, 2)], &[(1, 1), (2, 3)]];
        for circuit in [multiplier(), file([4, 1, 0, 2], &[row; 37])] {
            let both = keys(&circuit, &[3; 32], None).unwrap();
            assert_eq!(verifying_key(&circuit, &[3; 32], None).unwrap(), both.vk);
        }
    }

    #[test]
    fn seeds_of_another_length_are_refused() {
        for length in [0, 31, 33] {
            assert!(keys(&multiplier(), &vec![0; length], None).is_err());
        }
    }
}
