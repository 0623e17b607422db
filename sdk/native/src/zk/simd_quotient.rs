//! The FFTs of a proof's quotient, many butterflies at a time in vectors.
//!
//! A polynomial's n values stand in groups of L neighbours, one in each lane. While a butterfly's
//! two values are L or more apart, whole groups meet. For the remaining steps each square of L
//! groups is transposed, so that whole groups meet again. The first transform leaves the
//! coefficients in bit-reversed order and in transposed squares, and the second takes them so.
//!
//! Both transforms use the same root w. So the first has to read the values at w^-j, from the back.
//! Else it yields the coefficient of x^(n - k) at k.
//!
//! Every stored value and every twiddle factor is at most 1.05 r with settled limbs, as a factor
//! must be (`simd_field.rs`): it is a product, or it was reduced.

#![allow(clippy::indexing_slicing, clippy::needless_range_loop)] // all lengths follow from n

use std::iter::repeat;

use ark_bn254::Fr;
use ark_ff::{AdditiveGroup, FftField, Field};
use pulp::bytemuck::cast_slice_mut;
use rayon::join;
use rayon::prelude::*;

use super::simd_field::{
    Kernel, LIMBS, Limbs, Packed, difference, element_of, limbs_for, multiply, read, reduced, sum,
    write, zero,
};
use super::simd_modulus::SCALAR_FIELD;
use super::simd_vectors::Instructions;

/// Vectors in a group.
const N: usize = 2;
/// Lanes of the widest group.
const MOST_LANES: usize = 8 * N;
/// Groups for which a task of the thread pool is worth it.
const PER_TASK: usize = 64;

type Group<I> = Packed<N, I>;

/// A B - C at the points g w^j of a coset, from the values of all three at the points w^j.
///
/// None where this processor, or its rounding mode, or so few rows need the plain arithmetic.
pub fn values(sides: [&[Fr]; 3], rows: usize, g: Fr) -> Option<Vec<Fr>> {
    // in the pool, all of whose threads have the same rounding mode
    rayon::scope(|_| {
        #[cfg(feature = "avx512")]
        if let Some(fft) = Fft::<pulp::x86::V4>::new(rows) {
            return fft.values(sides, g);
        }
        Fft::<pulp::x86::V3>::new(rows)?.values(sides, g)
    })
}

/// The coefficients of (A B - C) / Z, where Z vanishes at the points w^j. None as for `values`.
pub fn coefficients(sides: [&[Fr]; 3], rows: usize, g: Fr) -> Option<Vec<Fr>> {
    rayon::scope(|_| {
        #[cfg(feature = "avx512")]
        if let Some(fft) = Fft::<pulp::x86::V4>::new(rows) {
            return fft.coefficients(sides, g);
        }
        Fft::<pulp::x86::V3>::new(rows)?.coefficients(sides, g)
    })
}

/// x A' and x B' at the points w^j, from the values of A and B there. None as for `values`.
pub fn derivatives(sides: [&[Fr]; 2], rows: usize) -> Option<[Vec<Fr>; 2]> {
    rayon::scope(|_| {
        #[cfg(feature = "avx512")]
        if let Some(fft) = Fft::<pulp::x86::V4>::new(rows) {
            return fft.derivatives(sides);
        }
        Fft::<pulp::x86::V3>::new(rows)?.derivatives(sides)
    })
}

/// Transforms of one size.
struct Fft<I: Instructions> {
    k: Kernel<I>,
    rows: usize,
    /// From index h on, the h groups of twiddle factors for butterflies that are h groups wide.
    wide: Vec<Group<I>>,
    /// The same for butterflies within a square. Each group has one factor in all its lanes.
    narrow: Vec<Group<I>>,
}

impl<I: Instructions> Fft<I> {
    const LANES: usize = N * I::WIDTH;

    fn new(rows: usize) -> Option<Self> {
        let (k, lanes) = (Kernel::over(&SCALAR_FIELD)?, Self::LANES);
        if rows < lanes * lanes {
            return None;
        }
        let (wide, narrow) = (vec![zero()], vec![zero()]);
        let mut fft = Self {
            k,
            rows,
            wide,
            narrow,
        };
        for half in (0..(rows / lanes).ilog2()).map(|step| 1 << step) {
            let root = Fr::get_root_of_unity((2 * half * lanes) as u64)?;
            let factors = fft.powers(Fr::ONE, root, half, |group, lane| group * lanes + lane);
            fft.wide.extend(factors);
        }
        for half in (0..lanes.ilog2()).map(|step| 1 << step) {
            let root = Fr::get_root_of_unity(2 * half as u64)?;
            let factors = fft.powers(Fr::ONE, root, half, |group, _| group);
            fft.narrow.extend(factors);
        }
        Some(fft)
    }

    fn values(&self, [a, b, c]: [&[Fr]; 3], g: Fr) -> Option<Vec<Fr>> {
        let shift = self.shift(g)?;
        let (mut product, c) = join(|| self.product(a, b, &shift), || self.moved(c, &shift));
        self.subtract(&mut product, c.iter());
        drop(c);
        Some(self.unpacked(&product, |group, lane| group * Self::LANES + lane))
    }

    /// Z is constant on the coset, so C is subtracted as coefficients, which saves a transform.
    /// Both are read from the front: the coefficient of x^(n - k) stands at k.
    fn coefficients(&self, [a, b, c]: [&[Fr]; 3], g: Fr) -> Option<Vec<Fr>> {
        let (n, shift) = (self.rows, self.shift(g)?);
        let power = g.pow([n as u64]);
        let z = power - Fr::ONE;
        let (of_product, of_c) = ((power * z).inverse()?, (Fr::from(n as u64) * z).inverse()?);
        let (mut product, c) = join(
            || {
                let mut product = self.product(a, b, &shift);
                self.split(&mut product);
                // n g^(n - k) times the shift is g^n; but at k = 0 there was no power of g
                self.scale(&mut product, |place| &shift[place]);
                let first = self.group(|lane| if lane == 0 { power } else { Fr::ONE });
                self.scale(&mut product[..1], |_| &first);
                self.scale_by(&mut product, of_product);
                product
            },
            || {
                let mut c = self.packed(c, |row| row);
                self.split(&mut c);
                self.scale_by(&mut c, of_c);
                c
            },
        );
        self.subtract(&mut product, c.iter());
        drop(c);
        Some(self.unpacked(&product, |group, lane| (n - self.exponent(group, lane)) % n))
    }

    /// x d/dx multiplies the coefficient of x^k by k, as a move to a coset multiplies it by g^k.
    fn derivatives(&self, [a, b]: [&[Fr]; 2]) -> Option<[Vec<Fr>; 2]> {
        let by_n = Fr::from(self.rows as u64).inverse()?;
        let factors = self.exponents_times(by_n);
        let differentiate = |values: &[Fr]| {
            let groups = self.moved(values, &factors);
            let in_use = &groups[..values.len().div_ceil(Self::LANES)];
            let mut derivative = self.unpacked(in_use, |group, lane| group * Self::LANES + lane);
            derivative.truncate(values.len());
            derivative
        };
        Some(join(|| differentiate(a), || differentiate(b)).into())
    }

    /// k times `factor`, where `split` leaves the coefficient of x^k. As in `powers`, each bit of a
    /// group's index adds to its exponents.
    fn exponents_times(&self, factor: Fr) -> Vec<Group<I>> {
        let multiple = |group, lane| factor * Fr::from(self.exponent(group, lane) as u64);
        let count = self.rows / Self::LANES;
        let mut groups = Vec::with_capacity(count);
        groups.push(self.group(|lane| multiple(0, lane)));
        while groups.len() < count {
            let known = groups.len();
            let minus_step = -multiple(known, 0);
            groups.extend_from_within(..);
            self.subtract(&mut groups[known..], repeat(&self.group(|_| minus_step)));
        }
        groups
    }

    /// The values of A B on the coset.
    fn product(&self, a: &[Fr], b: &[Fr], shift: &[Group<I>]) -> Vec<Group<I>> {
        let (mut a, b) = join(|| self.moved(a, shift), || self.moved(b, shift));
        self.scale(&mut a, |place| &b[place]);
        a
    }

    /// From a polynomial's values on the rows, those of the polynomial whose coefficients are n
    /// `shift` times as large. With `Self::shift`, these are its values on the coset.
    fn moved(&self, values: &[Fr], shift: &[Group<I>]) -> Vec<Group<I>> {
        let mut groups = self.packed(values, |row| (self.rows - row) % self.rows);
        self.split(&mut groups);
        self.scale(&mut groups, |place| &shift[place]);
        self.merge(&mut groups);
        groups
    }

    /// g^k / n, where `split` leaves the coefficient of x^k.
    fn shift(&self, g: Fr) -> Option<Vec<Group<I>>> {
        let (first, groups) = (
            Fr::from(self.rows as u64).inverse()?,
            self.rows / Self::LANES,
        );
        Some(self.powers(first, g, groups, |group, lane| self.exponent(group, lane)))
    }

    /// Which output of `split` stands in this lane of this group.
    fn exponent(&self, group: usize, lane: usize) -> usize {
        let lanes = Self::LANES;
        let place = (group / lanes * lanes + lane) * lanes + group % lanes;
        place.reverse_bits() >> (usize::BITS - self.rows.ilog2())
    }

    /// `first` times powers of `base`. An exponent must be the sum of those of the lane and of each
    /// bit of the group; `count` is a power of two.
    fn powers(
        &self,
        first: Fr,
        base: Fr,
        count: usize,
        exponent: impl Fn(usize, usize) -> usize,
    ) -> Vec<Group<I>> {
        let power = |group, lane| base.pow([exponent(group, lane) as u64]);
        let mut groups = Vec::with_capacity(count);
        groups.push(self.group(|lane| first * power(0, lane)));
        while groups.len() < count {
            let known = groups.len();
            groups.extend_from_within(..);
            self.scale_by(&mut groups[known..], power(known, 0));
        }
        groups
    }

    /// The transform by decimation in frequency.
    fn split(&self, groups: &mut [Group<I>]) {
        if groups.len() == Self::LANES {
            self.steps::<true>(groups, &self.wide);
            Self::transpose(groups);
            return self.steps::<true>(groups, &self.narrow);
        }
        let (low, high) = groups.split_at_mut(groups.len() / 2);
        self.wide_step::<true>(low, high);
        Self::both(low, high, |half| self.split(half));
    }

    /// The transform by decimation in time: the steps of `split` in reverse order.
    fn merge(&self, groups: &mut [Group<I>]) {
        if groups.len() == Self::LANES {
            self.steps::<false>(groups, &self.narrow);
            Self::transpose(groups);
            return self.steps::<false>(groups, &self.wide);
        }
        let (low, high) = groups.split_at_mut(groups.len() / 2);
        Self::both(low, high, |half| self.merge(half));
        self.wide_step::<false>(low, high);
    }

    fn both(low: &mut [Group<I>], high: &mut [Group<I>], work: impl Fn(&mut [Group<I>]) + Sync) {
        if low.len() < PER_TASK {
            work(low);
            work(high);
        } else {
            join(|| work(low), || work(high));
        }
    }

    fn wide_step<const SPLIT: bool>(&self, low: &mut [Group<I>], high: &mut [Group<I>]) {
        let factors = self.wide[low.len()..].par_chunks(PER_TASK);
        let parts = low
            .par_chunks_mut(PER_TASK)
            .zip(high.par_chunks_mut(PER_TASK));
        (parts.zip(factors))
            .for_each(|((low, high), factors)| self.butterflies::<SPLIT>(low, high, factors));
    }

    /// All steps between the groups of a square.
    fn steps<const SPLIT: bool>(&self, square: &mut [Group<I>], factors: &[Group<I>]) {
        for step in 0..Self::LANES.ilog2() {
            let half = if SPLIT {
                Self::LANES >> (step + 1)
            } else {
                1 << step
            };
            for block in square.chunks_mut(2 * half) {
                let (low, high) = block.split_at_mut(half);
                self.butterflies::<SPLIT>(low, high, &factors[half..]);
            }
        }
    }

    /// (a + b, (a - b) w) in `split`, and (a + b w, a - b w) in `merge`.
    #[inline(never)]
    fn butterflies<const SPLIT: bool>(
        &self,
        low: &mut [Group<I>],
        high: &mut [Group<I>],
        factors: &[Group<I>],
    ) {
        let k = &self.k;
        k.simd.run(
            #[inline(always)]
            || {
                let mut other = zero();
                for ((a, b), factor) in low.iter_mut().zip(high).zip(factors) {
                    if SPLIT {
                        other = reduced(k, difference(k, a, b));
                        *a = reduced(k, sum(k, a, b));
                        multiply::<N, false, I>(k, &other, factor, b);
                    } else {
                        multiply::<N, false, I>(k, b, factor, &mut other);
                        *b = reduced(k, difference(k, a, &other));
                        *a = reduced(k, sum(k, a, &other));
                    }
                }
            },
        );
    }

    /// Exchanges lane i of group j with lane j of group i.
    fn transpose(square: &mut [Group<I>]) {
        let lanes = Self::LANES;
        let numbers: &mut [f64] = cast_slice_mut(square.as_flattened_mut().as_flattened_mut());
        let place = |group, limb, lane| (group * LIMBS + limb) * lanes + lane;
        for i in 0..lanes {
            for limb in 0..LIMBS {
                for j in 0..i {
                    numbers.swap(place(i, limb, j), place(j, limb, i));
                }
            }
        }
    }

    /// Multiplies each group by the factor for its place.
    fn scale<'a>(&self, groups: &mut [Group<I>], factor: impl Fn(usize) -> &'a Group<I> + Sync) {
        let groups = groups.par_iter_mut().with_min_len(PER_TASK).enumerate();
        groups.for_each(|(place, group)| {
            multiply::<N, false, I>(&self.k, &{ *group }, factor(place), group);
        });
    }

    fn scale_by(&self, groups: &mut [Group<I>], factor: Fr) {
        let factor = self.group(|_| factor);
        self.scale(groups, |_| &factor);
    }

    fn subtract<'a>(&self, groups: &mut [Group<I>], others: impl Iterator<Item = &'a Group<I>>) {
        let k = &self.k;
        k.simd.run(
            #[inline(always)]
            || {
                for (group, other) in groups.iter_mut().zip(others) {
                    *group = reduced(k, difference(k, group, other));
                }
            },
        );
    }

    /// The group that has `element(lane)` in each lane.
    fn group(&self, element: impl Fn(usize) -> Fr) -> Group<I> {
        let mut ones = [Limbs::default(); MOST_LANES];
        for lane in 0..Self::LANES {
            let element = element(lane);
            if element != Fr::ZERO {
                ones[lane] = limbs_for(&element);
            }
        }
        self.k.simd.run(
            #[inline(always)]
            || read(&self.k, |lane| &ones[lane]),
        )
    }

    /// All n places in groups; `row` says which value a place has. Rows past the values are zero.
    fn packed(&self, values: &[Fr], row: impl Fn(usize) -> usize + Sync) -> Vec<Group<I>> {
        let value = |place| values.get(row(place)).copied().unwrap_or_default();
        let groups = (0..self.rows / Self::LANES).into_par_iter();
        let group = |group| self.group(|lane| value(group * Self::LANES + lane));
        groups.with_min_len(PER_TASK).map(group).collect()
    }

    /// The elements, each at the place for its group and lane.
    fn unpacked(&self, groups: &[Group<I>], place: impl Fn(usize, usize) -> usize) -> Vec<Fr> {
        let mut elements = vec![Fr::ZERO; groups.len() * Self::LANES];
        self.k.simd.run(
            #[inline(always)]
            || {
                for (index, group) in groups.iter().enumerate() {
                    write(&self.k, group, |lane, one| {
                        elements[place(index, lane)] = element_of(&one, &SCALAR_FIELD);
                    });
                }
            },
        );
        elements
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::zk::quotient;
    use crate::zk::scalars::tests::{scalars, stream};
    use ark_ff::UniformRand;
    use rand::Rng;
    use rand::seq::SliceRandom;

    fn agrees<I: Instructions>(sides: [&[Fr]; 3], rows: usize) {
        let Some(fft) = Fft::<I>::new(rows) else {
            return assert!(I::detect().is_none() || rows < (N * I::WIDTH).pow(2));
        };
        let odd = Fr::get_root_of_unity(2 * rows as u64).unwrap();
        for pair in [[sides[0], sides[1]], [sides[2], sides[0]]] {
            let plain = quotient::plain_derivatives(pair, rows);
            assert!(plain.is_some() && fft.derivatives(pair) == plain, "{rows}");
        }
        let copies = || sides.map(<[Fr]>::to_vec);
        for g in [Fr::GENERATOR, odd] {
            let plain = quotient::plain_values(copies(), rows, g);
            assert!(plain.is_some() && fft.values(sides, g) == plain, "{rows}");
            let plain = quotient::plain_coefficients(copies(), rows, g);
            assert!(
                plain.is_some() && fft.coefficients(sides, g) == plain,
                "{rows}"
            );
        }
    }

    #[test]
    fn all_transforms_equal_the_plain_ones() {
        let mut stream = stream();
        // also those whose limbs, in the vectors' form, are all at their ends
        let mut edges = scalars(0, &mut stream);
        let extreme = || crate::zk::simd_field::tests::drawn(&mut stream, 50);
        let extremes = std::iter::repeat_with(extreme).take(500);
        edges
            .extend(extremes.map(|limbs| element_of::<ark_bn254::FrConfig>(&limbs, &SCALAR_FIELD)));
        for rows in [32, 64, 128, 256, 512, 1 << 10, 1 << 13] {
            for kind in 0..5 {
                let same = *edges.choose(&mut stream).unwrap();
                let sides = [rows, rows - 1, rows / 3].map(|count| -> Vec<Fr> {
                    let one = |row| match kind {
                        0 => Fr::rand(&mut stream),
                        1 => Fr::from(stream.r#gen::<bool>()),
                        2 => *edges.choose(&mut stream).unwrap(),
                        3 => [same, -same][row % 2],
                        _ => same,
                    };
                    (0..count).map(one).collect()
                });
                let sides = sides.each_ref().map(Vec::as_slice);
                agrees::<pulp::x86::V3>(sides, rows);
                #[cfg(feature = "avx512")]
                agrees::<pulp::x86::V4>(sides, rows);
            }
            agrees::<pulp::x86::V3>([&[]; 3], rows);
        }
    }
}
