//! Many points times one number, in vectors.
//!
//! All points take the same steps, so each step is one batch of additions or doublings in affine
//! coordinates, with one inversion. The number is cut in two by the endomorphism (`scalars.rs`).

#![allow(clippy::indexing_slicing)] // all lists have one element for each group of points

use ark_bn254::{Fq, Fr, G1Affine, g1};
use pulp::NullaryFnOnce;
use zeroize::Zeroizing;

use crate::zk::digits::Windows;
use crate::zk::scalars::{Endomorphism, halves};
use crate::zk::simd_field::{Base, Elements, Kernel, Vectorized, rounds_to_nearest};
use crate::zk::simd_sums::inverted;
use crate::zk::simd_vectors::Instructions;

/// Bits of a digit.
const WINDOW: usize = 4;
const WINDOWS: Windows = Windows::of_width(WINDOW);

/// x and y of a group of points, one point in each lane.
type Group<I> = [Base<I>; 2];

/// The points, none of which is the identity, times the number. None where the processor lacks
/// the instructions, or where a step meets the identity, which is unlikely for a random number.
pub fn scaled<I: Instructions>(points: &[G1Affine], by: &Fr) -> Option<Vec<G1Affine>> {
    let k = &Kernel::<I>::detect().filter(|_| rounds_to_nearest())?;
    let mut tree = vec![Base::zero(); 2 * points.len().div_ceil(Base::<I>::LANES)];
    let mut step = |sums: &mut [Group<I>], other: Option<(&[Group<I>], f64)>| {
        let tree = &mut tree;
        k.simd.run(Step {
            k,
            sums,
            other,
            tree,
        })
    };
    // tables[0] has the multiples of the points, and tables[1] those of their images
    let images: Vec<G1Affine> = points.iter().map(g1::Config::image).collect();
    let mut tables = Vec::new();
    for once in [grouped(k, points), grouped(k, &images)] {
        let mut table = vec![once.clone()];
        let mut sums = once.clone();
        while table.len() < 1 << (WINDOW - 1) {
            step(&mut sums, (table.len() > 1).then_some((&once, 1.0)))?;
            table.push(sums.clone());
        }
        tables.push(table);
    }
    let mut total: Option<Vec<Group<I>>> = None;
    for both in digits(by).chunks(2) {
        if let Some(sums) = &mut total {
            (0..WINDOW).try_for_each(|_| step(sums, None))?;
        }
        for (digit, table) in both.iter().zip(&tables).filter(|it| *it.0 != 0) {
            let multiple = &table[digit.unsigned_abs() as usize - 1];
            let sign = f64::from(digit.signum());
            if let Some(sums) = &mut total {
                step(sums, Some((multiple, sign)))?;
            } else {
                let signed = |[x, y]: &Group<I>| [*x, y.signed(k, |_| sign)];
                total = Some(multiple.iter().map(signed).collect());
            }
        }
    }
    let mut done: Vec<G1Affine> = total?.iter().flat_map(|group| apart(k, group)).collect();
    done.truncate(points.len());
    Some(done)
}

/// The digits of both halves in turn, the highest first.
fn digits(number: &Fr) -> Zeroizing<Vec<i32>> {
    let both = halves(number).map(|half| WINDOWS.digits(half));
    let mut digits = Zeroizing::new(Vec::with_capacity(2 * WINDOWS.count()));
    for window in (0..WINDOWS.count()).rev() {
        digits.extend(both.map(|half| half.get(WINDOWS.at(window))));
    }
    digits
}

/// Lanes that are left over repeat the last point.
fn grouped<I: Instructions>(k: &Kernel<I>, points: &[G1Affine]) -> Vec<Group<I>> {
    let group = |points: &[G1Affine]| {
        let stored: Vec<_> = points
            .iter()
            .map(|p| [p.x.stored(), p.y.stored()])
            .collect();
        [0, 1].map(|part| Base::read(k, |lane| &stored[lane.min(stored.len() - 1)][part]))
    };
    points.chunks(Base::<I>::LANES).map(group).collect()
}

fn apart<I: Instructions>(k: &Kernel<I>, [x, y]: &Group<I>) -> Vec<G1Affine> {
    let mut points = vec![G1Affine::new_unchecked(Fq::default(), Fq::default()); Base::<I>::LANES];
    x.write(k, |lane, one| points[lane].x = Fq::from_stored(&one));
    y.write(k, |lane, one| points[lane].y = Fq::from_stored(&one));
    points
}

/// Adds other points, times a sign, to the sums. Without other points it doubles the sums.
struct Step<'a, I: Instructions> {
    k: &'a Kernel<I>,
    sums: &'a mut [Group<I>],
    other: Option<(&'a [Group<I>], f64)>,
    tree: &'a mut [Base<I>],
}

impl<I: Instructions> NullaryFnOnce for Step<'_, I> {
    type Output = Option<()>;

    #[inline(always)]
    fn call(self) -> Option<()> {
        let (k, groups, zero) = (self.k, self.sums.len(), Base::<I>::zero());
        for (index, [x, y]) in self.sums.iter().enumerate() {
            self.tree[groups + index] = match self.other {
                Some((other, _)) => other[index][0].minus(x, k),
                None => y.minus(&zero.minus(y, k), k),
            };
        }
        inverted(k, self.tree).ok()?;
        let (mut slope, mut product) = (zero, zero);
        for (index, [x, y]) in self.sums.iter_mut().enumerate() {
            let (rise, both) = if let Some((other, sign)) = self.other {
                let [x2, y2] = &other[index];
                let y2 = y2.signed(
                    k,
                    #[inline(always)]
                    |_| sign,
                );
                (y2.minus(y, k), x.plus(x2, k))
            } else {
                x.square(k, &mut product);
                let less_twice = zero.minus_reduced(&product.plus(&product, k), k);
                (product.minus_reduced(&less_twice, k), x.plus(x, k))
            };
            rise.times(&self.tree[groups + index], k, &mut slope);
            slope.square(k, &mut product);
            let new = product.minus_reduced(&both, k);
            slope.times(&x.minus(&new, k), k, &mut product);
            (*x, *y) = (new, product.minus_reduced(y, k));
        }
        Some(())
    }
}
