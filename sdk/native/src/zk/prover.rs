//! From a witness to a proof (Groth16, ePrint 2016/260, section 3.2).

use ark_bn254::{Bn254, Fr, G1Projective, G2Affine, G2Projective};
use ark_ec::CurveGroup;
use ark_ff::{FftField, Field, Zero};
use ark_groth16::Proof;
use rayon::join;

use super::blinding::{Purpose, Seed, draw_blinding};
use super::msm::{Scalars, multi_scalar_product};
use super::points::CheckedProof;
use super::proving_key::{self, Bases, Form};
use super::quotient;
use super::r1cs::{Products, R1cs};
use super::row_quotient;
use super::verifier::check;
use crate::edge::{Fault, Outcome};

/// A circuit and its proving key, ready to prove.
pub struct Prover {
    system: R1cs,
    bases: Bases,
    quotient: Quotient,
}

/// How a prover computes the scalars of its key's H.
enum Quotient {
    /// As coefficients.
    Powers,
    /// Over the rows in use, for which it keeps the rows' constants in A and B.
    Rows([Vec<Fr>; 2]),
}

impl Prover {
    /// Reads a circuit and its key, which must fit it.
    pub fn new(r1cs: &[u8], pk: &[u8]) -> Outcome<Self> {
        let system = R1cs::parse(r1cs)?;
        let (bases, form) = proving_key::parse(pk, &system)?;
        let quotient = match form {
            Form::Powers => Quotient::Powers,
            Form::Rows => Quotient::Rows(system.constants()),
        };
        Ok(Self {
            system,
            bases,
            quotient,
        })
    }

    /// How many wires a witness must have.
    pub fn wires(&self) -> usize {
        self.system.wires
    }

    /// A proof and its public inputs; refuses a witness that breaks a constraint.
    ///
    /// The proof is verified before it is handed out: a key that was damaged or made for another
    /// circuit shows here, not at an operator.
    pub fn prove(&self, wires: &[Fr], seed: Option<Seed>) -> Outcome<(Proof<Bn254>, Vec<Fr>)> {
        let products = self.system.products(wires, self.system.rows_in_use())?;
        if let Some(row) = products.first_failing() {
            return Err(Fault::Unsatisfied(row));
        }
        let quotient = |public: &[Fr]| self.quotient(products, public);
        assemble(&self.bases, wires, seed, quotient)?
            .ok_or_else(|| Fault::input("proving key: does not belong to the circuit"))
    }

    /// The scalars of H for (A B - C) / Z, where the rows x_i * 0 = 0 follow the circuit's own.
    fn quotient(&self, products: Products, public: &[Fr]) -> Option<Vec<Fr>> {
        let Products { mut a, mut b, c } = products;
        a.extend_from_slice(public);
        b.resize(a.len(), Fr::zero());
        let rows = self.system.domain_size();
        match &self.quotient {
            Quotient::Powers => quotient::coefficients([a, b, c], rows, Fr::GENERATOR),
            Quotient::Rows(constants) => {
                drop(c); // the key holds its part, so free its memory before the transforms
                row_quotient::scalars([a, b], constants, rows)
            }
        }
    }
}

/// Makes a proof without randomness (r = s = 0 in the paper) into one that hides the witness.
///
/// The result is uniform among all valid proofs of the statement, like a proof with random r and s
/// (Baghery, Kohlweiss, Siim, Volkhov, ePrint 2020/811). But it needs no sum for B in G1, which
/// saves an eighth of the work. None if A is the identity, which no factor hides; only a key that
/// was made for that purpose gives such an A.
fn randomized(
    a: G1Projective,
    b: G2Projective,
    c: G1Projective,
    delta: G2Affine,
    (factor, s): (Fr, Fr),
) -> Option<Proof<Bn254>> {
    let inverse = factor.inverse()?;
    (!a.is_zero()).then(|| Proof {
        a: (a * factor).into_affine(),
        b: ((b + delta * s) * inverse).into_affine(),
        c: (c + a * s).into_affine(),
    })
}

/// A proof from its sums, and its public inputs; `h` makes the scalars of the key's H from the
/// constant and the public wires.
///
/// The proof is verified before it is handed out: None when it does not hold.
pub fn assemble(
    key: &Bases,
    wires: &[Fr],
    seed: Option<Seed>,
    h: impl FnOnce(&[Fr]) -> Option<Vec<Fr>> + Send,
) -> Outcome<Option<(Proof<Bn254>, Vec<Fr>)>> {
    let (public, _) = wires
        .split_at_checked(key.vk.vk.gamma_abc_g1.len())
        .ok_or_else(|| Fault::input("witness: no wires"))?;
    let scalars = Scalars::new(wires);
    let ((b, l_h), a) = join(
        || {
            join(
                || multi_scalar_product(&key.b_g2, &scalars),
                || {
                    let h = Scalars::new(&h(public)?);
                    let scalars = scalars.followed_by(h);
                    Some(multi_scalar_product(&key.l_h, &scalars))
                },
            )
        },
        || multi_scalar_product(&key.a, &scalars),
    );
    let l_h = l_h.ok_or_else(|| Fault::input("circuit: too many rows"))?;
    let vk = &key.vk.vk;
    let blinding = draw_blinding(seed, Purpose::Prover, vk, wires)?;
    let Some(proof) = randomized(a + vk.alpha_g1, b + vk.beta_g2, l_h, vk.delta_g2, blinding)
    else {
        return Ok(None);
    };
    let publics = public.get(1..).unwrap_or_default().to_vec();
    let holds = |proof: &CheckedProof| check(&key.vk, &publics, proof).is_ok();
    let proof = CheckedProof::new(proof).filter(holds);
    Ok(proof.map(|proof| (proof.points, publics)))
}

#[cfg(test)]
mod tests {
    use ark_ec::pairing::Pairing;
    use ark_ff::UniformRand;
    use rand::rngs::OsRng;

    use super::*;

    fn fresh() -> (Fr, Fr) {
        (Fr::rand(&mut OsRng), Fr::rand(&mut OsRng))
    }

    #[test]
    fn a_randomized_proof_holds_as_before_and_shares_no_point_with_another() {
        let rng = &mut OsRng;
        let (a, b) = (G1Projective::rand(rng), G2Projective::rand(rng));
        let (c, delta) = (G1Projective::rand(rng), G2Affine::rand(rng));
        let before = Bn254::pairing(a, b) - Bn254::pairing(c, delta);
        let draw = || randomized(a, b, c, delta, fresh()).expect("A is not the identity");
        let (one, other) = (draw(), draw());
        for proof in [&one, &other] {
            let after = Bn254::pairing(proof.a, proof.b) - Bn254::pairing(proof.c, delta);
            assert_eq!(after, before);
            // a guess of the witness gives a and b; their pairing must not confirm the guess
            assert_ne!(Bn254::pairing(proof.a, proof.b), Bn254::pairing(a, b));
        }
        assert!(one.a != other.a && one.b != other.b && one.c != other.c);
    }

    #[test]
    fn no_proof_shows_that_a_is_the_identity() {
        let (b, c) = (G2Projective::rand(&mut OsRng), G1Projective::zero());
        assert!(randomized(G1Projective::zero(), b, c, b.into_affine(), fresh()).is_none());
    }
}
