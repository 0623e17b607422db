//! Verifying keys, with the values that checking a proof needs.

use ark_bn254::{Bn254, Fq12, Fr, G1Affine, G1Projective};
use ark_ec::{AffineRepr, CurveGroup};
use ark_ff::{AdditiveGroup, PrimeField};
use ark_groth16::{VerifyingKey, prepare_verifying_key};

use super::pairing::Lines;

/// Bits of a scalar's limb.
const LIMB: usize = 64;
/// Limbs of a scalar.
const LIMBS: usize = 4;

/// A key that was read and checked.
pub struct PreparedKey {
    /// The key's points.
    pub vk: VerifyingKey<Bn254>,
    /// The pairing of alpha and beta.
    pub alpha_beta: Fq12,
    /// The lines for -gamma.
    pub gamma: Lines,
    /// The lines for -delta.
    pub delta: Lines,
    /// For each public input with IC point P, the 16 sums of P, 2^64 P, 2^128 P and 2^192 P. Bit j
    /// of i says whether sum i includes 2^(64 j) P.
    inputs: Vec<G1Affine>,
}

impl From<VerifyingKey<Bn254>> for PreparedKey {
    fn from(vk: VerifyingKey<Bn254>) -> Self {
        let prepared = prepare_verifying_key(&vk);
        let sums: Vec<G1Projective> = vk.gamma_abc_g1.iter().skip(1).flat_map(sums).collect();
        Self {
            vk,
            alpha_beta: prepared.alpha_g1_beta_g2,
            gamma: prepared.gamma_g2_neg_pc,
            delta: prepared.delta_g2_neg_pc,
            inputs: G1Projective::normalize_batch(&sums),
        }
    }
}

fn sums(point: &G1Affine) -> Vec<G1Projective> {
    let mut sums = vec![G1Projective::ZERO];
    let mut multiple = point.into_group();
    for _ in 0..LIMBS {
        let more: Vec<_> = sums.iter().map(|sum| multiple + sum).collect();
        sums.extend(more);
        for _ in 0..LIMB {
            multiple.double_in_place();
        }
    }
    sums
}

impl PreparedKey {
    /// How many public inputs there are.
    pub fn publics(&self) -> usize {
        self.vk.gamma_abc_g1.len().saturating_sub(1)
    }

    /// The IC points, each times its public input; None for a wrong number of public inputs.
    pub fn input(&self, publics: &[Fr]) -> Option<G1Affine> {
        let first = self.vk.gamma_abc_g1.first()?;
        Some((self.sum_publics(publics)? + first).into_affine())
    }

    /// As `input`, for a weighted sum of statements: the first IC point counts `weight` times.
    pub fn weighted_input(&self, weight: Fr, publics: &[Fr]) -> Option<G1Projective> {
        let first = self.vk.gamma_abc_g1.first()?;
        Some(self.sum_publics(publics)? + *first * weight)
    }

    fn sum_publics(&self, publics: &[Fr]) -> Option<G1Projective> {
        if publics.len() != self.publics() {
            return None;
        }
        let limbs: Vec<_> = publics
            .iter()
            .map(|public| public.into_bigint().0)
            .collect();
        let mut sum = G1Projective::ZERO;
        for bit in (0..LIMB).rev() {
            sum.double_in_place();
            for (limbs, sums) in limbs
                .iter()
                .zip(self.inputs.as_chunks::<{ 1 << LIMBS }>().0)
            {
                let bits = limbs.iter().rev().map(|limb| (limb >> bit) as usize & 1);
                if let Some(point) = sums.get(bits.fold(0, |index, bit| 2 * index + bit)) {
                    sum += point;
                }
            }
        }
        Some(sum)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::zk::scalars::tests::{scalars, stream};
    use ark_bn254::G2Projective;
    use ark_ff::UniformRand;
    use ark_groth16::Groth16;

    #[test]
    fn inputs_are_added_up_as_by_arkworks() {
        let mut stream = stream();
        for count in [0, 1, 2, 3, 9] {
            let mut point = || G1Projective::rand(&mut stream).into_affine();
            let (alpha_g1, mut gamma_abc_g1) = (point(), vec![point()]);
            gamma_abc_g1.extend((0..count).map(|_| point()));
            let mut point = || G2Projective::rand(&mut stream).into_affine();
            let key = PreparedKey::from(VerifyingKey {
                alpha_g1,
                beta_g2: point(),
                gamma_g2: point(),
                delta_g2: point(),
                gamma_abc_g1,
            });
            let theirs = prepare_verifying_key(&key.vk);
            let scalars = scalars(20 * count, &mut stream);
            for publics in scalars.chunks_exact(count.max(1)).take(20 * count) {
                let expected = Groth16::<Bn254>::prepare_inputs(&theirs, publics).unwrap();
                assert_eq!(key.input(publics), Some(expected.into_affine()));
            }
            assert_eq!(
                key.input(&vec![Fr::ZERO; count]),
                Some(key.vk.gamma_abc_g1[0])
            );
            assert_eq!(key.input(&vec![Fr::ZERO; count + 1]), None);
        }
    }
}
