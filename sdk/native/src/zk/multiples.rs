//! Many multiples of one point, for the keys of a setup.
//!
//! A table holds the point times each digit of each window. So a multiple is the sum of some 32
//! points of the table, and the sums of many multiples are added in pairs, like the buckets of
//! `msm.rs`.

use ark_bn254::Fr;
use ark_ec::CurveGroup;
use ark_ec::short_weierstrass::{Affine, Projective};
use rayon::prelude::*;

use super::buckets::{Pick, shifted};
use super::digits::Windows;
use super::msm::Bases;
use super::scalars::{Endomorphism, halves};

/// Bits of a digit.
const WINDOW: usize = 8;
/// Windows of half a scalar.
const WINDOWS: Windows = Windows::of_width(WINDOW);
/// The largest digit. The table has no negative digits.
const LARGEST: usize = 1 << (WINDOW - 1);
/// Multiples that one task of the thread pool computes.
const PER_TASK: usize = 256;

/// The table of one point.
pub struct Multiples<P: Endomorphism>(Bases<P>);

impl<P: Endomorphism> Multiples<P> {
    /// The table of a point, which must not be the identity.
    pub fn new(point: &Affine<P>) -> Self {
        let mut table = Vec::with_capacity(WINDOWS.count() * LARGEST);
        let mut once = Projective::from(*point);
        for _ in 0..WINDOWS.count() {
            let multiples = std::iter::successors(Some(once), |sum| Some(*sum + once));
            table.extend(multiples.take(LARGEST));
            once = shifted(once, WINDOW);
        }
        Self(Bases::new(&Projective::normalize_batch(&table)))
    }

    /// The point times each of these numbers.
    pub fn by(&self, scalars: &[Fr]) -> Vec<Affine<P>> {
        let tasks = scalars.par_chunks(PER_TASK);
        tasks.flat_map(|scalars| self.some(scalars)).collect()
    }

    fn some(&self, scalars: &[Fr]) -> Vec<Affine<P>> {
        let mut picks = Vec::with_capacity(scalars.len() * 2 * WINDOWS.count());
        let mut lengths = Vec::with_capacity(scalars.len());
        for scalar in scalars {
            let before = picks.len();
            for (half, image) in halves(scalar).iter().zip([false, true]) {
                let digits = WINDOWS.digits(*half);
                for window in 0..WINDOWS.count() {
                    let digit = digits.get(WINDOWS.at(window));
                    if digit != 0 {
                        let place = window * LARGEST + digit.unsigned_abs() as usize - 1;
                        picks.push(Pick::new(place, image).signed(digit < 0));
                    }
                }
            }
            lengths.push(picks.len() - before);
        }
        self.0.sums(&picks, &lengths)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::zk::scalars::tests::{scalars, stream};
    use ark_bn254::{g1, g2};
    use ark_ec::AffineRepr;

    fn agrees<P: Endomorphism>(count: usize) {
        let point = Affine::<P>::generator();
        let mut known = scalars(count, &mut stream());
        known.extend([0u64, 1, 2, 127, 128, 129, 256].map(Fr::from));
        known.extend([1u64, 128, 256].map(|number| -Fr::from(number)));
        let expected: Vec<_> = known.iter().map(|number| point * number).collect();
        let made = Multiples::new(&point).by(&known);
        assert_eq!(made, Projective::normalize_batch(&expected));
    }

    #[test]
    fn each_is_the_point_times_its_number() {
        for count in [0, 1, 40, 300] {
            agrees::<g1::Config>(count);
        }
        agrees::<g2::Config>(60);
    }
}
