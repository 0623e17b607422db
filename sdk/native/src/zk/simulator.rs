//! Makes valid proofs from the secrets of a circuit's keys, at a hundredth of the work.
//!
//! Groth16's proofs can be made from the secrets of the setup alone (ePrint 2016/260, section 3.2,
//! the simulator). Everybody has the secrets of a development setup, since its seed is public. The
//! constraints are checked all the same, so that a test network refuses what a real network
//! refuses.

use ark_bn254::{Bn254, Fr, G1Projective, G2Projective};
use ark_ec::{CurveGroup, PrimeGroup};
use ark_ff::Field;
use ark_groth16::{Proof, VerifyingKey};

use super::blinding::{Purpose, Seed, draw_blinding};
use super::points::parse_key;
use super::r1cs::R1cs;
use super::setup::{Digest, Secrets, digest, secrets};
use super::weights::weighted;
use crate::edge::{Fault, Outcome};

/// A circuit, its verifying key, and the secrets behind it.
pub struct Simulator {
    system: R1cs,
    key: VerifyingKey<Bn254>,
    secrets: Secrets,
    /// 1 / delta.
    delta_inverse: Fr,
}

impl Simulator {
    /// Draws the secrets of a setup again. `vk` must be the key that this setup made.
    pub fn new(r1cs: &[u8], vk: &[u8], seed: &[u8], known: Option<Digest>) -> Outcome<Self> {
        let (secrets, _) = secrets(digest(r1cs, known), seed)?;
        let key = parse_key(vk)?;
        let other = || Fault::input("verifying key: not of this circuit's setup by this seed");
        if G1Projective::generator() * secrets.alpha != key.alpha_g1 {
            return Err(other());
        }
        Ok(Self {
            system: R1cs::parse(r1cs)?,
            delta_inverse: secrets.delta.inverse().ok_or_else(other)?,
            key,
            secrets,
        })
    }

    /// How many wires a witness must have.
    pub fn wires(&self) -> usize {
        self.system.wires
    }

    /// A proof and its public inputs; refuses a witness that breaks a constraint.
    pub fn prove(&self, wires: &[Fr], seed: Option<Seed>) -> Outcome<(Proof<Bn254>, Vec<Fr>)> {
        if let Some(row) = self.system.products(wires, 0)?.first_failing() {
            return Err(Fault::Unsatisfied(row));
        }
        let public = wires
            .get(..self.key.gamma_abc_g1.len())
            .ok_or_else(|| Fault::input("verifying key: not of this circuit"))?;
        let shown = weighted(&self.key.gamma_abc_g1, public);
        let Secrets {
            alpha, beta, gamma, ..
        } = self.secrets;
        let (a, b) = draw_blinding(seed, Purpose::Simulator, &self.key, wires)?;
        // e(A, B) = e(alpha, beta) e(shown, gamma) e(C, delta), solved for C
        let c = G1Projective::generator() * (a * b - alpha * beta) - shown * gamma;
        let proof = Proof {
            a: (G1Projective::generator() * a).into_affine(),
            b: (G2Projective::generator() * b).into_affine(),
            c: (c * self.delta_inverse).into_affine(),
        };
        Ok((proof, public.get(1..).unwrap_or_default().to_vec()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::zk::points::{CheckedProof, serialize};
    use crate::zk::r1cs::tests::multiplier;
    use crate::zk::setup::keys;
    use crate::zk::verifier::verify;

    fn simulator(seed: u8) -> (Simulator, Vec<u8>) {
        let key = serialize(&keys(&multiplier(), &[seed; 32], None).unwrap().vk).unwrap();
        let made = Simulator::new(&multiplier(), &key, &[seed; 32], None).unwrap();
        (made, key)
    }

    #[test]
    fn what_it_makes_is_a_valid_proof_of_these_inputs_alone() {
        let (simulator, key) = simulator(1);
        let wires = [1u64, 33, 3, 11].map(Fr::from);
        let (proof, public) = simulator.prove(&wires, None).unwrap();
        assert_eq!(public, [Fr::from(33)]);
        let proof = CheckedProof::new(proof).unwrap();
        assert!(verify(&key, &public, &proof).is_ok());
        assert!(verify(&key, &[Fr::from(34)], &proof).is_err());
    }

    #[test]
    fn a_broken_constraint_is_no_proof() {
        let wires = [1u64, 34, 3, 11].map(Fr::from);
        assert!(matches!(
            simulator(1).0.prove(&wires, None),
            Err(Fault::Unsatisfied(0))
        ));
    }

    #[test]
    fn the_seed_must_be_the_keys() {
        let (_, key) = simulator(1);
        assert!(Simulator::new(&multiplier(), &key, &[2; 32], None).is_err());
    }
}
