//! Sums of the points of many buckets at once, in affine coordinates.
//!
//! The slopes of all lines are found by one inversion (Montgomery's trick), so that an addition
//! costs six multiplications. Equal points, opposite points and the identity are added in the same
//! way.

use ark_ec::AffineRepr;
use ark_ec::short_weierstrass::{Affine, SWCurveConfig};
use ark_ff::{AdditiveGroup, Field, Zero};

use super::buckets::{self, Adder, FEWEST_PAIRS, Pick, buckets};
use super::inverse::invert;
use super::scalars::Endomorphism;

/// Bases as arkworks has them, for any processor.
pub struct Plain<'a, P: Endomorphism> {
    /// The bases of a key.
    pub bases: &'a [Affine<P>],
    /// Further bases, whose places follow those of the key's.
    pub extra: &'a [Affine<P>],
}

impl<P: Endomorphism> Adder<P> for Plain<'_, P> {
    type Point = Affine<P>;

    fn add_picks(&self, picks: &[Pick], lengths: &mut [usize]) -> Option<Vec<Affine<P>>> {
        let point = |pick: &Pick| {
            let base = *pick.base(self.bases, self.extra)?;
            let point = if pick.image() { P::image(&base) } else { base };
            Some(if pick.negative() { -point } else { point })
        };
        let mut points = picks.iter().map(point).collect::<Option<_>>()?;
        self.add_up(&mut points, lengths)?;
        Some(points)
    }

    fn add_up(&self, points: &mut Vec<Affine<P>>, lengths: &mut [usize]) -> Option<()> {
        while buckets::pairs(lengths) >= FEWEST_PAIRS {
            *points = halved(points, lengths);
        }
        Some(())
    }

    fn affine(&self, point: &Affine<P>) -> Affine<P> {
        *point
    }
}

/// One round: in every bucket, each two neighbours become their sum.
fn halved<P: Endomorphism>(points: &[Affine<P>], lengths: &mut [usize]) -> Vec<Affine<P>> {
    let mut slopes = Vec::with_capacity(points.len() / 2);
    for pair in pairs(points, lengths) {
        if let [p, q] = pair {
            slopes.push(denominator(p, q));
        }
    }
    invert(&mut slopes);
    let mut slopes = slopes.into_iter();
    let mut sums = Vec::with_capacity(points.len().div_ceil(2) + lengths.len());
    for pair in pairs(points, lengths) {
        match pair {
            [p, q] => sums.push(added(p, q, slopes.next().unwrap_or_default())),
            rest => sums.extend_from_slice(rest),
        }
    }
    for length in lengths {
        *length = length.div_ceil(2);
    }
    sums
}

/// Each bucket's points in slices of two. The last slice of a bucket may have only one.
fn pairs<'a, P: SWCurveConfig>(
    points: &'a [Affine<P>],
    lengths: &'a [usize],
) -> impl Iterator<Item = &'a [Affine<P>]> {
    buckets(points, lengths).flat_map(|bucket| bucket.chunks(2))
}

/// The denominator of the slope of the line through two points; zero where there is no line.
fn denominator<P: SWCurveConfig>(p: &Affine<P>, q: &Affine<P>) -> P::BaseField {
    if p.is_zero() || q.is_zero() {
        P::BaseField::ZERO
    } else if p.x != q.x {
        q.x - p.x
    } else if p.y == q.y {
        p.y.double()
    } else {
        P::BaseField::ZERO
    }
}

/// The sum of two points, given the inverse of their denominator.
fn added<P: SWCurveConfig>(p: &Affine<P>, q: &Affine<P>, inverse: P::BaseField) -> Affine<P> {
    if p.is_zero() {
        return *q;
    }
    if q.is_zero() {
        return *p;
    }
    if inverse.is_zero() {
        return Affine::identity(); // opposite points
    }
    let rise = if p.x == q.x {
        let square = p.x.square();
        square.double() + square + P::COEFF_A
    } else {
        q.y - p.y
    };
    let slope = rise * inverse;
    let x = slope.square() - p.x - q.x;
    Affine::new_unchecked(x, slope * (p.x - x) - p.y)
}
