//! Products of pairings over BN254, and the lines that they are computed from.

use ark_bn254::{Bn254, Config, Fq12, G1Affine, G2Affine};
use ark_ec::bn::BnConfig;
use ark_ec::pairing::Pairing;
use ark_ff::Zero;

#[cfg(target_arch = "x86_64")]
use super::{simd_field::Kernel, simd_pairing};

/// The lines of the Miller loop for one point of G2.
pub type Lines = <Bn254 as Pairing>::G2Prepared;

/// A point of G1, and one of G2 by its lines.
pub type Pair<'a> = (G1Affine, &'a Lines);

/// The lines for a point of the twist's curve; None where it is not in G2.
///
/// The loop's last line goes through T = (6x + 2 + psi) Q and -psi^2 Q, where psi is the twisted
/// Frobenius. The line meets the curve once more, at psi^3 Q if and only if (6x + 2 + psi - psi^2 +
/// psi^3) Q is zero. That holds in G2 alone: the norm of this sum has no other factor in common
/// with the number of the curve's points. In the same way no Q has psi^3 Q = T or -psi^2 Q, or
/// leads to a step that adds equal or opposite points.
pub fn lines(point: &G2Affine) -> Option<Lines> {
    let lines = Lines::from(*point);
    let Some((of_y, of_x, rest)) = lines.ell_coeffs.last() else {
        return Some(lines); // the identity's
    };
    let (mut x, mut y) = (point.x, point.y);
    for _ in 0..3 {
        x.conjugate_in_place();
        y.conjugate_in_place();
        x *= Config::TWIST_MUL_BY_Q_X;
        y *= Config::TWIST_MUL_BY_Q_Y;
    }
    let meets = (*of_y * y + *of_x * x + rest).is_zero();
    meets.then_some(lines)
}

/// Whether the product of all pairings is this element.
///
/// With AVX2 and FMA, `true` takes half the time. `false` is always arkworks' own result.
pub fn product_is(pairs: &[Pair<'_>], expected: &Fq12) -> bool {
    #[cfg(target_arch = "x86_64")]
    if let Some(k) = Kernel::detect()
        && simd_pairing::product(pairs, &k).as_ref() == Some(expected)
    {
        return true;
    }
    plain_product(pairs).as_ref() == Some(expected)
}

/// The product as arkworks computes it.
pub fn plain_product(pairs: &[Pair<'_>]) -> Option<Fq12> {
    let (points, lines): (Vec<_>, Vec<_>) = pairs.iter().map(|(p, q)| (*p, (*q).clone())).unzip();
    let product = Bn254::final_exponentiation(Bn254::multi_miller_loop(points, lines));
    product.map(|product| product.0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::zk::scalars::tests::stream;
    use ark_bn254::{Fq2, Fr, G2Projective, g2};
    use ark_ec::{AffineRepr, CurveConfig, CurveGroup};
    use ark_ff::{PrimeField, UniformRand};
    use num_bigint::BigUint;
    use rand::Rng;

    fn on_curve(stream: &mut impl Rng) -> G2Affine {
        let point = |_| G2Affine::get_point_from_x_unchecked(Fq2::rand(stream), true);
        (0..).find_map(point).unwrap()
    }

    #[test]
    fn test_z11_lines_are_for_points_of_the_subgroup_alone() {
        let mut stream = stream();
        for _ in 0..50 {
            let point = on_curve(&mut stream);
            assert!(!point.is_in_correct_subgroup_assuming_on_curve());
            assert!(lines(&point).is_none());
            let inside = point.clear_cofactor();
            assert_eq!(lines(&inside), Some(Lines::from(inside)));
        }
        assert!(lines(&G2Affine::identity()).is_some_and(|lines| lines.infinity));
    }

    /// If a point outside of G2 had lines, then so would a point of one of these orders: they are
    /// all prime factors of the cofactor.
    #[test]
    fn test_z11_points_of_small_order_have_no_lines() {
        let orders = [
            "10069",
            "5864401",
            "1875725156269",
            "197620364512881247228717050342013327560683201906968909",
        ];
        let orders = orders.map(|order| order.parse::<BigUint>().unwrap());
        let cofactor = g2::Config::COFACTOR.iter().rev();
        let cofactor = cofactor.fold(BigUint::ZERO, |sum, limb| (sum << 64) + limb);
        assert_eq!(orders.iter().product::<BigUint>(), cofactor);
        let mut stream = stream();
        for order in orders {
            let times = &cofactor / &order * BigUint::from(Fr::MODULUS);
            let point = (0..).map(|_| on_curve(&mut stream).mul_bigint(times.to_u64_digits()));
            let point = point.map(G2Affine::from).find(|point| !point.is_zero());
            let point = point.unwrap();
            assert!(point.mul_bigint(order.to_u64_digits()).is_zero());
            assert!(lines(&point).is_none(), "{order}");
            let moved = point + G2Projective::rand(&mut stream);
            assert!(lines(&moved.into_affine()).is_none(), "{order}");
        }
    }
}
