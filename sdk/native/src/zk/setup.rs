//! Groth16's keys from a seed: for development, since whoever knows the seed can forge.

use ark_bn254::{Bn254, Fr, G1Affine, G2Affine};
use ark_ec::{AffineRepr, CurveGroup};
use ark_ff::{Field, PrimeField, Zero};
use ark_groth16::VerifyingKey;
use ark_poly::{EvaluationDomain, GeneralEvaluationDomain};
use bitcoin::hashes::{Hash, sha256};
use rand::{RngCore, SeedableRng};
use rand_chacha::ChaCha20Rng;

use super::multiples::Multiples;
use super::proving_key::RowKey;
use super::r1cs::R1cs;
use super::row_quotient::Weights;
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
pub struct Wires {
    /// The rows.
    pub domain: GeneralEvaluationDomain<Fr>,
    /// The secret point, which is not a row.
    pub tau: Fr,
    /// The value of each row's Lagrange polynomial.
    pub lagrange: Vec<Fr>,
    /// u of each wire.
    pub a: Vec<Fr>,
    /// v of each wire.
    pub b: Vec<Fr>,
    /// w of each wire.
    pub c: Vec<Fr>,
}

impl Wires {
    /// Draws tau from the stream. Computes the values of the first `count` wires.
    fn new(system: &R1cs, stream: &mut ChaCha20Rng, count: usize) -> Outcome<Self> {
        let domain = GeneralEvaluationDomain::<Fr>::new(system.rows_in_use())
            .ok_or_else(|| Fault::input("setup: too many constraints"))?;
        let tau = domain.sample_element_outside_domain(stream);
        let lagrange = domain.evaluate_all_lagrange_coefficients(tau);
        let [mut a, b, c] = [&system.a, &system.b, &system.c]
            .map(|matrix| system.column_sums(matrix, &lagrange, count));
        // the rows x_i * 0 = 0 follow the circuit's own
        let added_rows = lagrange.iter().skip(system.constraints);
        for (sum, value) in a.iter_mut().zip(added_rows).take(system.instance()) {
            *sum += value;
        }
        Ok(Self {
            domain,
            tau,
            lagrange,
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
pub fn keys(raw: &[u8], seed: &[u8], known: Option<Digest>) -> Outcome<RowKey> {
    let system = R1cs::parse(raw)?;
    let (drawn, mut stream) = secrets(digest(raw, known), seed)?;
    let wires = Wires::new(&system, &mut stream, system.wires)?;
    let joined = wires.joined(&drawn);
    let Weights {
        wires: mut l,
        rows: mut h,
    } = Weights::new(&system, &wires);
    // for the other wires, the verifying key has this part
    for (sum, value) in l.iter_mut().zip(&joined).skip(system.instance()) {
        *sum += value;
    }
    let by_delta = inverse(drawn.delta)?;
    for value in l.iter_mut().chain(&mut h) {
        *value *= by_delta;
    }
    let one = Multiples::new(&G1Affine::generator());
    let two = Multiples::new(&G2Affine::generator());
    Ok(RowKey {
        vk: shown(&system, &drawn, &joined)?,
        a: one.by(&wires.a),
        b_g2: two.by(&wires.b),
        h: one.by(&h),
        l: one.by(&l),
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
    use crate::zk::r1cs::tests::{Row, file, multiplier};

    fn made(threads: usize, seed: u8) -> Vec<u8> {
        let row: Row<'_> = [&[(2, 1), (0, 5)], &[(3, 7)], &[(1, 1), (2, 3)]];
        let rows: Vec<Row<'_>> = vec![row; 300];
        let circuit = file([4, 1, 0, 2], &rows);
        let pool = rayon::ThreadPoolBuilder::new().num_threads(threads).build();
        let keys = pool.unwrap().install(|| keys(&circuit, &[seed; 32], None));
        keys.unwrap().serialize().unwrap()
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
