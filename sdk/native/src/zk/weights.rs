//! Checks of many points at once, by sums with random weights.

use ark_bn254::{Bn254, Fr, G1Affine, G2Affine};
use ark_ec::CurveGroup;
use ark_ec::pairing::Pairing;
use ark_ec::short_weierstrass::Affine;
use ark_ff::Zero;
use rand::rngs::OsRng;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha20Rng;

use super::msm::{Query, Scalars, multi_scalar_product};
use super::scalars::Endomorphism;

/// Bits of a weight. A number of this size is its own first half (`scalars.rs`).
const BITS: u32 = 126;
/// Bits of a weight that is below 10,069, the smallest prime factor of G2's cofactor.
const FEW_BITS: u32 = 13;

fn drawn(count: usize, bits: u32) -> Vec<Fr> {
    let mut stream = ChaCha20Rng::from_seed(OsRng.r#gen());
    let weight = |_| Fr::from(stream.r#gen::<u128>() >> (u128::BITS - bits));
    (0..count).map(weight).collect()
}

/// Fresh weights. A wrong point of a group passes one equation with a chance of 2^-126.
pub fn weights(count: usize) -> Vec<Fr> {
    drawn(count, BITS)
}

fn query<P: Endomorphism>(points: &[Affine<P>]) -> Query<P> {
    let mut query = Query::new(0, points.len());
    query.extend(points.to_vec());
    query
}

/// The sum of the points, each times its weight. Points without a weight are left out.
pub fn weighted<P: Endomorphism>(points: &[Affine<P>], weights: &[Fr]) -> Affine<P> {
    let points = points.get(..weights.len()).unwrap_or(points);
    multi_scalar_product(&query(points), &Scalars::new(weights)).into_affine()
}

/// Whether all these points of the twist's curve are in G2.
///
/// One sum is not enough, however long its weights are: it loses a part of order 10,069 once in
/// 10,069 times. So this takes many sums with short weights.
pub fn all_in_g2(points: &[G2Affine]) -> bool {
    let query = query(points);
    (0..BITS.div_ceil(FEW_BITS)).all(|_| {
        let sum = multi_scalar_product(&query, &Scalars::new(&drawn(points.len(), FEW_BITS)));
        sum.into_affine().is_in_correct_subgroup_assuming_on_curve()
    })
}

/// Whether e(a, b) = e(c, d).
pub fn same_pairing(a: G1Affine, b: G2Affine, c: G1Affine, d: G2Affine) -> bool {
    Bn254::multi_pairing([a, -c], [b, d]).is_zero()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::zk::scalars::tests::stream;
    use ark_bn254::{Fq2, g2};
    use ark_ec::{AffineRepr, CurveConfig};
    use ark_ff::{PrimeField, UniformRand};
    use num_bigint::BigUint;

    #[test]
    fn a_part_of_the_smallest_order_is_found() {
        let mut stream = stream();
        let words = g2::Config::COFACTOR.iter().rev();
        let cofactor = words.fold(BigUint::ZERO, |sum, word| (sum << 64) + *word);
        let divides = |prime: &u32| (&cofactor % *prime).is_zero();
        assert_eq!((2..).find(divides), Some(10_069));
        let others = (cofactor / 10_069u32 * BigUint::from(Fr::MODULUS)).to_u64_digits();
        let any = || {
            Some(G2Affine::get_point_from_x_unchecked(
                Fq2::rand(&mut stream),
                true,
            ))
        };
        let small = std::iter::from_fn(any)
            .flatten()
            .map(|p| p.mul_bigint(&others));
        let small = small.into_iter().find(|point| !point.is_zero()).unwrap();
        let mut points: Vec<_> = (0..40).map(|_| G2Affine::rand(&mut stream)).collect();
        assert!(all_in_g2(&points) && all_in_g2(&[]));
        points[7] = (points[7] + small).into_affine();
        assert!(!all_in_g2(&points));
    }
}
