//! The first key of a circuit, equal to that of `snarkjs groth16 setup` byte for byte.

use ark_bn254::{Fq, Fr, G1Affine, G1Projective, G2Affine};
use ark_ec::{AffineRepr, CurveGroup};
use ark_ff::{BigInteger, Field, PrimeField};

use super::file::{Key, count};
use super::overrun;
use super::transcript::Transcript;
use super::wire_sums::wire_sums;
use crate::edge::Outcome;
use crate::zk::field;
use crate::zk::montgomery::{G1_SIZE, G2_SIZE, written};
use crate::zk::ptau::{Basis, Ptau};
use crate::zk::r1cs::R1cs;

/// Section 1 of a key for Groth16.
pub const GROTH16: [u8; 4] = 1u32.to_le_bytes();
/// snarkjs hashes the points of H in whole pieces of this size, so one too many above it.
const PIECE: usize = 1 << 14;

/// A circuit, and the powers of tau for its size.
pub struct Start<'a> {
    system: &'a R1cs,
    /// The points for the circuit's domain.
    pub basis: Basis<'a>,
}

impl<'a> Start<'a> {
    /// The rows x_i * 0 = 0 follow the circuit's own, one for each public wire and the constant.
    pub fn new(system: &'a R1cs, ptau: &'a Ptau) -> Outcome<Self> {
        let basis = ptau.basis((system.constraints + system.instance()).next_power_of_two())?;
        Ok(Self { system, basis })
    }

    /// The points of the added rows.
    fn added<'b>(&self, rows: &'b [G1Affine]) -> &'b [G1Affine] {
        let first = self.system.constraints;
        let added = rows.get(first..first + self.system.instance());
        added.unwrap_or_default()
    }

    /// Section 2 up to delta. Gamma is the generator.
    pub fn header(&self) -> Vec<u8> {
        let (size, basis) = (count(field::SIZE), &self.basis);
        let sizes = [self.system.wires, self.system.publics(), basis.tau_g1.len()];
        [
            [&size[..], &Fq::MODULUS.to_bytes_le()].concat(),
            [&size[..], &Fr::MODULUS.to_bytes_le()].concat(),
            sizes.map(count).concat(),
            written(&[basis.alpha, basis.beta]),
            written(&[basis.beta_in_g2, G2Affine::generator()]),
        ]
        .concat()
    }

    /// Section 4: row by row the terms of A and B, each times 2^512.
    pub fn coefficients(&self) -> Vec<u8> {
        let system = self.system;
        let (radix, mut raw, mut terms) = (Fr::from(2u64).pow([256]), vec![], 0);
        raw.extend(count(0));
        let mut push = |matrix: usize, row: usize, wire: usize, value: &Fr| {
            for number in [matrix, row, wire] {
                raw.extend(count(number));
            }
            for word in (radix * value).0.0 {
                raw.extend(word.to_le_bytes());
            }
            terms += 1;
        };
        let rows = system.rows(&system.a).zip(system.rows(&system.b));
        for (row, (a, b)) in rows.enumerate() {
            for (matrix, side) in [a, b].into_iter().enumerate() {
                for (wire, value) in side {
                    push(matrix, row, *wire as usize, value);
                }
            }
        }
        for wire in 0..system.instance() {
            push(0, system.constraints + wire, wire, &Fr::ONE);
        }
        raw.splice(..4, count(terms));
        raw
    }

    /// beta u + alpha v + w of each wire: the points IC, and the points L.
    pub fn ic_and_l(&self) -> (Vec<G1Affine>, Vec<G1Affine>) {
        let (system, basis) = (self.system, &self.basis);
        let sides = [
            (&system.a, basis.beta_g1),
            (&system.b, basis.alpha_g1),
            (&system.c, basis.tau_g1),
        ];
        let mut ic = wire_sums(system, &sides, self.added(basis.beta_g1));
        let l = ic.split_off(system.instance());
        (ic, l)
    }

    /// The points H: every second one of the Lagrange basis of twice the size.
    pub fn h(&self) -> Vec<G1Affine> {
        self.basis
            .twice
            .iter()
            .skip(1)
            .step_by(2)
            .copied()
            .collect()
    }

    /// The hash of the first key. `key` gives the points that contributions do not change.
    ///
    /// H is hashed in another basis: tau^i (tau^n - 1).
    pub fn circuit_hash(&self, key: &Key<'_>, l: &[u8]) -> Vec<u8> {
        let (basis, mut hash) = (&self.basis, Transcript::default());
        let (one, two) = (G1Affine::generator(), G2Affine::generator());
        hash.points(&written(&[basis.alpha, basis.beta]), G1_SIZE);
        hash.points(&written(&[basis.beta_in_g2, two]), G2_SIZE);
        hash.points(&written(&[one]), G1_SIZE);
        hash.points(&written(&[two]), G2_SIZE);
        let size = basis.tau_g1.len();
        let pairs = basis.powers.iter().skip(size).zip(basis.powers);
        let h: Vec<G1Projective> = pairs.map(|(high, low)| *high - low).collect();
        let mut h = G1Projective::normalize_batch(&h);
        if let Some(low) = basis.powers.get(size - 1).filter(|_| size > PIECE) {
            h.push(overrun::difference(&basis.after_powers, low).unwrap_or_default());
        }
        let h = written(&h);
        let wires = self.system.wires;
        for (raw, points, each) in [
            (key.ic, self.system.instance(), G1_SIZE),
            (&h, size - 1, G1_SIZE),
            (l, wires - self.system.instance(), G1_SIZE),
            (key.a, wires, G1_SIZE),
            (key.b_g1, wires, G1_SIZE),
            (key.b_g2, wires, G2_SIZE),
        ] {
            hash.bytes(&(points as u32).to_be_bytes());
            hash.points(raw, each);
        }
        hash.hash()
    }
}

/// The file of the first key.
pub fn key(system: &R1cs, ptau: &Ptau) -> Outcome<Vec<u8>> {
    let start = Start::new(system, ptau)?;
    let (tau_g1, tau_g2) = (start.basis.tau_g1, start.basis.tau_g2);
    let (ic, l) = start.ic_and_l();
    let a = wire_sums(system, &[(&system.a, tau_g1)], start.added(tau_g1));
    let key = Key {
        protocol: &GROTH16,
        header: &start.header(),
        delta_g1: &written(&[G1Affine::generator()]),
        delta_g2: &written(&[G2Affine::generator()]),
        ic: &written(&ic),
        coefficients: &start.coefficients(),
        a: &written(&a),
        b_g1: &written(&wire_sums(system, &[(&system.b, tau_g1)], &[])),
        b_g2: &written(&wire_sums(system, &[(&system.b, tau_g2)], &[])),
        l: &written(&l),
        h: &written(&start.h()),
        circuit_hash: &[],
        contributions: Vec::new(),
    };
    let circuit_hash = &start.circuit_hash(&key, key.l);
    Ok(Key {
        circuit_hash,
        ..key
    }
    .serialize())
}
