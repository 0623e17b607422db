//! Products of pairings with AVX2 and FMA, by the steps that arkworks takes: both give the same
//! element.

use ark_bn254::{Config, Fq12};
use ark_ec::AffineRepr;
use ark_ec::bn::BnConfig;
use ark_ff::Field;
use rayon::prelude::*;

use super::pairing::Pair;
use super::simd_field::Kernel;
use super::simd_fq12::Element;

/// Pairs for which a task of the thread pool is worth it.
const PAIRS_PER_TASK: usize = 16;

/// The curve's seed x in binary, lowest digit first: of each four digits three are zero, and the
/// fourth may be odd and negative.
const SEED: [i8; 63] = [
    1, 0, 0, 0, -1, 0, 0, 0, 0, 5, 0, 0, 0, 0, 0, 0, -7, 0, 0, 0, 7, 0, 0, 0, 0, 5, 0, 0, 0, 0, 1,
    0, 0, 0, -3, 0, 0, 0, -5, 0, 0, 0, 5, 0, 0, 0, 0, 3, 0, 0, 0, -3, 0, 0, 0, 0, 5, 0, 0, 0, 0, 0,
    1,
];

/// The product of all pairings; None if the product is no element of the group, which cannot happen
/// with valid points.
pub fn product(pairs: &[Pair<'_>], k: &Kernel) -> Option<Fq12> {
    let tasks = pairs.par_chunks(PAIRS_PER_TASK);
    let products: Vec<Element> = tasks.map(|pairs| miller_loop(pairs, k)).collect();
    let all = products.into_iter().reduce(|all, one| all.times(&one, k));
    final_exponentiation(&all.unwrap_or(Element::from(&Fq12::ONE)), k)
}

fn miller_loop(pairs: &[Pair<'_>], k: &Kernel) -> Element {
    let not_zero = pairs.iter().filter(|(p, q)| !p.is_zero() && !q.is_zero());
    let mut lines: Vec<_> = not_zero.map(|(p, q)| (p, q.ell_coeffs.iter())).collect();
    let mut product = Element::from(&Fq12::ONE);
    let mut next = |mut product: Element| {
        for (point, lines) in &mut lines {
            if let Some((a, b, c)) = lines.next() {
                let (mut a, mut b) = (*a, *b);
                a.mul_assign_by_fp(&point.y);
                b.mul_assign_by_fp(&point.x);
                let line = Element::new([(0, &a), (1, &b), (3, c)]);
                product = product.times_line(&line, k);
            }
        }
        product
    };
    for digit in Config::ATE_LOOP_COUNT.iter().rev().skip(1) {
        product = next(product.times(&product, k));
        if *digit != 0 {
            product = next(product);
        }
    }
    let product = next(product);
    next(product)
}

fn final_exponentiation(product: &Element, k: &Kernel) -> Option<Fq12> {
    let product = Fq12::from(product);
    let mut first = product.inverse()?;
    let mut conjugate = product;
    conjugate.conjugate_in_place();
    first *= conjugate;
    let f = Element::from(&(frobenius(&first, 2) * first));
    let power = |f: &Element| by_seed(f, k).conjugate();
    let moved = |f: &Element, power| Element::from(&frobenius(&Fq12::from(f), power));
    // as arkworks does it: Fuentes-Castaneda, Knapp and Rodriguez-Henriquez, SAC 2011
    let y1 = power(&f).cyclotomic_square(k);
    let y3 = y1.cyclotomic_square(k).times(&y1, k);
    let y4 = power(&y3);
    let y6 = power(&y4.cyclotomic_square(k)).conjugate();
    let y8 = y6.times(&y4, k).times(&y3.conjugate(), k);
    let y9 = y8.times(&y1, k);
    let y11 = y8.times(&y4, k).times(&f, k);
    let y13 = moved(&y9, 1).times(&y11, k);
    let y14 = moved(&y8, 2).times(&y13, k);
    let y15 = f.conjugate().times(&y9, k);
    Some(Fq12::from(&moved(&y15, 3).times(&y14, k)))
}

fn frobenius(element: &Fq12, power: usize) -> Fq12 {
    let mut moved = *element;
    moved.frobenius_map_in_place(power);
    moved
}

/// The element to the power of the curve's seed.
fn by_seed(element: &Element, k: &Kernel) -> Element {
    let square = element.cyclotomic_square(k);
    let third = element.times(&square, k);
    let fifth = third.times(&square, k);
    let odd = [*element, third, fifth, fifth.times(&square, k)];
    let mut power = *element;
    for digit in SEED.iter().rev().skip(1) {
        power = power.cyclotomic_square(k);
        if let Some(factor) = odd.get(usize::from(digit.unsigned_abs()) / 2) {
            if *digit > 0 {
                power = power.times(factor, k);
            } else if *digit < 0 {
                power = power.times(&factor.conjugate(), k);
            }
        }
    }
    power
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::zk::pairing::{Lines, plain_product, product_is};
    use crate::zk::scalars::tests::stream;
    use ark_bn254::{G1Affine, G1Projective, G2Affine, G2Projective};
    use ark_ec::CurveGroup;
    use ark_ff::UniformRand;

    #[test]
    fn products_are_those_of_arkworks() {
        let Some(k) = Kernel::detect() else { return };
        let mut stream = stream();
        for count in [0, 1, 2, 3, 4, 5, PAIRS_PER_TASK, 2 * PAIRS_PER_TASK + 1] {
            let mut points: Vec<G1Affine> = (0..count)
                .map(|_| G1Projective::rand(&mut stream).into_affine())
                .collect();
            let mut prepared: Vec<Lines> = (0..count)
                .map(|_| G2Projective::rand(&mut stream).into())
                .collect();
            if count > 3 {
                points[1] = G1Affine::identity();
                prepared[2] = G2Affine::identity().into();
            }
            let mut pairs: Vec<Pair<'_>> = points.into_iter().zip(&prepared).collect();
            let expected = plain_product(&pairs).unwrap();
            assert_eq!(product(&pairs, &k), Some(expected), "{count} pairs");
            assert!(product_is(&pairs, &expected));
            if let Some((point, _)) = pairs.first_mut() {
                *point = -*point;
                assert!(!product_is(&pairs, &expected));
            }
        }
    }
}
