//! Sums of the points of many buckets, many pairs at a time in vectors.

#![allow(clippy::indexing_slicing)] // places are counted here, from the same lengths as the points themselves

use std::mem::swap;

use ark_bn254::{Fq, g1};
use ark_ec::short_weierstrass::{Affine, Projective};
use ark_ec::{AffineRepr, CurveConfig, CurveGroup};
use ark_ff::Zero;
use pulp::NullaryFnOnce;
use rayon::prelude::*;

use super::buckets::{Adder, FEWEST_PAIRS, Pick, pairs};
use super::inverse::invert;
use super::scalars::Endomorphism;
use super::simd_field::{
    Base, Elements, Kernel, MOST_LANES, Stored, Vectorized, rounds_to_nearest,
};
use super::simd_vectors::Instructions;

/// Pairs of G1 that share an inversion: the intermediate values of more pairs would not fit into a
/// processor's second-level cache.
const PAIRS_PER_INVERSION: usize = 1_008;
/// Points that one task of the thread pool converts.
const POINTS_PER_TASK: usize = 512;

/// One coordinate in memory.
type One<P> = Stored<<P as CurveConfig>::BaseField>;
/// Many coordinates in vectors.
type Many<P, I> = <<P as CurveConfig>::BaseField as Vectorized>::Many<I>;
/// x and y.
type Point<P> = [One<P>; 2];

/// x, the x of the point's image by the endomorphism, and y, which both share. Aligned, so that it
/// takes as few cache lines as it can.
#[repr(align(64))]
struct Row<P: Endomorphism>([One<P>; 3]);

/// Converts points, none of which is the identity.
fn to_rows<P: Endomorphism>(points: &[Affine<P>]) -> impl IndexedParallelIterator<Item = Row<P>> {
    let row = |point: &Affine<P>| {
        Row([point.x, P::image(point).x, point.y].map(|element| element.stored()))
    };
    points.par_iter().with_min_len(POINTS_PER_TASK).map(row)
}

/// Points of a key.
pub struct Table<P: Endomorphism, I: Instructions> {
    /// Boxed, as its vectors want 32 or 64 bytes of alignment, and Python's objects, which hold provers,
    /// have 16.
    kernel: Box<Kernel<I>>,
    rows: Vec<Row<P>>,
}

impl<P: Endomorphism, I: Instructions> Table<P, I> {
    /// A table with room for so many points. None where there is no kernel.
    pub fn with_capacity(count: usize) -> Option<Self> {
        let (kernel, rows) = (Box::new(Kernel::detect()?), Vec::with_capacity(count));
        Some(Self { kernel, rows })
    }

    /// Appends points, none of which is the identity.
    pub fn extend(&mut self, points: &[Affine<P>]) {
        self.rows.par_extend(to_rows(points));
    }

    /// An adder of the table's points and of `extra` ones, none of which is the identity.
    pub fn adder(&self, extra: &[Affine<P>]) -> TableAdder<'_, P, I> {
        let extra = to_rows(extra).collect();
        TableAdder { table: self, extra }
    }

    /// The points in arkworks' form.
    pub fn affine(&self) -> Vec<Affine<P>> {
        let point = |Row([x, _, y]): &Row<P>| affine::<P>(&[*x, *y]);
        self.rows.iter().map(point).collect()
    }

    /// Adds up each bucket until few pairs are left.
    ///
    /// The first rounds take a few buckets at a time, so that their sums stay in the cache for the
    /// next round. None if this thread has another rounding mode than the one that made the table.
    fn summed(&self, points: impl Points<P>, lengths: &mut [usize]) -> Option<Vec<Point<P>>> {
        rounds_to_nearest().then_some(())?;
        let mut work = Work::default();
        let (mut sums, mut next) = (Vec::new(), Vec::new());
        let mut left = Vec::with_capacity(2 * lengths.len());
        let (mut first, mut rest) = (0, &mut *lengths);
        while !rest.is_empty() {
            let mut count = 0;
            let few = rest.iter().take_while(|length| {
                let room = count < 8 * pairs_per_inversion::<P>();
                count += if room { **length } else { 0 };
                room
            });
            let few = few.count();
            let (few, others) = rest.split_at_mut(few);
            self.halve(&points, first, few, &mut work, &mut sums);
            while pairs(few) >= pairs_per_inversion::<P>() / 2 {
                self.halve(&sums.as_slice(), 0, few, &mut work, &mut next);
                swap(&mut sums, &mut next);
            }
            left.extend_from_slice(&sums[..few.iter().sum()]);
            (first, rest) = (first + count, others);
        }
        while pairs(lengths) >= FEWEST_PAIRS {
            self.halve(&left.as_slice(), 0, lengths, &mut work, &mut next);
            swap(&mut left, &mut next);
        }
        left.truncate(lengths.iter().sum());
        Some(left)
    }

    /// One round: in every bucket, each two neighbours become their sum. The buckets begin at the
    /// place `first` of `points`; the sums are written to the start of `sums`. A sum that is the
    /// identity has no coordinates, and leaves its bucket.
    fn halve(
        &self,
        points: &impl Points<P>,
        first: usize,
        lengths: &mut [usize],
        work: &mut Work<I, Many<P, I>>,
        sums: &mut Vec<Point<P>>,
    ) {
        let total = lengths.iter().map(|length| length.div_ceil(2)).sum();
        if sums.len() < total {
            sums.resize(total, Point::<P>::default());
        }
        let mut pairs = Vec::with_capacity(total);
        let (mut from, mut to) = (first, 0);
        for length in lengths.iter_mut() {
            let count = *length / 2;
            for pair in 0..count {
                let (from, to) = ((from + 2 * pair) as u32, (to + pair) as u32);
                pairs.push(Pair { from, to });
            }
            (from, to) = (from + 2 * count, to + count);
            if *length % 2 == 1 {
                sums[to] = signed(points, from);
                (from, to) = (from + 1, to + 1);
            }
            *length = length.div_ceil(2);
        }
        let mut add = |pairs: &[Pair], sums: &mut [Point<P>]| {
            self.kernel.simd.run(Addition::<P, I, _> {
                kernel: &self.kernel,
                points,
                pairs,
                sums,
                work,
            })
        };
        let mut vertical = Vec::new();
        for block in pairs.chunks(pairs_per_inversion::<P>()) {
            let Err(lanes) = add(block, sums) else {
                continue;
            };
            let x = |place: u32| P::BaseField::from_stored(points.at(place as usize).x);
            let mut others = Vec::with_capacity(block.len());
            for (pair, failed) in block.iter().zip(lanes.iter().cycle()) {
                if *failed && x(pair.from) == x(pair.from + 1) {
                    vertical.push(*pair);
                } else {
                    others.push(*pair);
                }
            }
            if !others.is_empty() && add(&others, sums).is_err() {
                vertical.append(&mut others); // cannot happen; the plain way adds any points
            }
        }
        if !vertical.is_empty() {
            let identities = add_plainly::<P>(points, &vertical, sums);
            remove(sums, lengths, identities);
        }
    }
}

/// Takes the points at these places out of their buckets, and closes the gaps.
fn remove<T: Copy>(points: &mut [T], lengths: &mut [usize], mut places: Vec<usize>) {
    places.sort_unstable();
    let total: usize = lengths.iter().sum();
    for (gone, place) in places.iter().enumerate() {
        let next = places.get(gone + 1).copied().unwrap_or(total);
        points.copy_within(place + 1..next, place - gone);
    }
    let (mut places, mut end) = (places.into_iter().peekable(), 0);
    for length in lengths {
        end += *length;
        while places.next_if(|place| *place < end).is_some() {
            *length -= 1;
        }
    }
}

/// A point of G2 is twice as large as one of G1, so half as many fit into the cache.
fn pairs_per_inversion<P: Endomorphism>() -> usize {
    PAIRS_PER_INVERSION * size_of::<One<g1::Config>>() / size_of::<One<P>>()
}

fn affine<P: Endomorphism>([x, y]: &Point<P>) -> Affine<P> {
    Affine::new_unchecked(P::BaseField::from_stored(x), P::BaseField::from_stored(y))
}

/// A point in memory, with the sign by which its y is yet to be multiplied.
#[derive(Clone, Copy)]
struct Signed<'a, T> {
    x: &'a T,
    y: &'a T,
    sign: f64,
}

/// Points in the order of their buckets.
trait Points<P: Endomorphism> {
    /// Whether some points have the sign -1.
    const SIGNED: bool;

    fn at(&self, place: usize) -> Signed<'_, One<P>>;
    /// Prefetches a point, if there is one at that place.
    fn prefetch(&self, simd: impl Instructions, place: usize);
}

struct Picked<'a, P: Endomorphism> {
    rows: &'a [Row<P>],
    extra: &'a [Row<P>],
    picks: &'a [Pick],
}

impl<P: Endomorphism> Points<P> for Picked<'_, P> {
    const SIGNED: bool = true;

    #[inline(always)]
    fn at(&self, place: usize) -> Signed<'_, One<P>> {
        let pick = self.picks[place];
        let Some(Row(row)) = pick.base(self.rows, self.extra) else {
            unreachable!("picks are counted from these rows");
        };
        Signed {
            x: &row[usize::from(pick.image())],
            y: &row[2],
            sign: [1.0, -1.0][usize::from(pick.negative())],
        }
    }

    #[inline(always)]
    fn prefetch(&self, simd: impl Instructions, place: usize) {
        if let Some(pick) = self.picks.get(place)
            && let Some(row) = pick.base(self.rows, self.extra)
        {
            simd.prefetch(row);
        }
    }
}

impl<P: Endomorphism> Points<P> for &[Point<P>] {
    const SIGNED: bool = false;

    #[inline(always)]
    fn at(&self, place: usize) -> Signed<'_, One<P>> {
        let [x, y] = &self[place];
        Signed { x, y, sign: 1.0 }
    }

    #[inline(always)]
    fn prefetch(&self, _: impl Instructions, _: usize) {} // the processor does, for what is read in order
}

/// One point with its sign applied.
fn signed<P: Endomorphism>(points: &impl Points<P>, place: usize) -> Point<P> {
    let Signed { x, y, sign } = points.at(place);
    if sign < 0.0 {
        [*x, P::BaseField::opposite(y)]
    } else {
        [*x, *y]
    }
}

/// Two neighbours in a bucket: the place of the first, and the place of their sum.
#[derive(Clone, Copy)]
struct Pair {
    from: u32,
    to: u32,
}

/// x and y of these points, one in each lane.
#[inline(always)]
fn coordinates<P: Endomorphism, I: Instructions, S: Points<P>>(
    k: &Kernel<I>,
    points: &[Signed<'_, One<P>>],
) -> [Many<P, I>; 2] {
    let points = &points[..Many::<P, I>::LANES];
    let x = Many::<P, I>::read(
        k,
        #[inline(always)]
        |lane| points[lane].x,
    );
    let y = Many::<P, I>::read(
        k,
        #[inline(always)]
        |lane| points[lane].y,
    );
    if S::SIGNED {
        [
            x,
            y.signed(
                k,
                #[inline(always)]
                |lane| points[lane].sign,
            ),
        ]
    } else {
        [x, y]
    }
}

/// What is kept of a group until the slopes are known: the first points, the sum of both x, and the
/// numerator of the slope.
#[derive(Clone, Copy)]
struct Line<E> {
    x: E,
    y: E,
    both: E,
    rise: E,
}

/// Buffers for additions, which are reused.
struct Work<I: Instructions, E> {
    lines: Vec<Line<E>>,
    /// A tree of products: node i is the product of nodes 2 i and 2 i + 1, and the leaves come
    /// last. Inversion then replaces each node by its inverse.
    tree: Vec<Base<I>>,
}

impl<I: Instructions, E> Default for Work<I, E> {
    fn default() -> Self {
        Self {
            lines: Vec::new(),
            tree: Vec::new(),
        }
    }
}

impl<I: Instructions, E: Elements<I>> Work<I, E> {
    fn room(&mut self, groups: usize) -> (&mut [Line<E>], &mut [Base<I>]) {
        if self.lines.len() < groups {
            let [x, y, both, rise] = [E::zero(); 4];
            self.lines.resize(groups, Line { x, y, both, rise });
            self.tree.resize(2 * groups, Base::zero());
        }
        (&mut self.lines[..groups], &mut self.tree[..2 * groups])
    }
}

/// Adds pairs by one inversion. If the points of some pair are equal or opposite, it does nothing,
/// and says for each lane whether it has such a pair.
struct Addition<'a, P: Endomorphism, I: Instructions, S> {
    kernel: &'a Kernel<I>,
    points: &'a S,
    pairs: &'a [Pair],
    sums: &'a mut [Point<P>],
    work: &'a mut Work<I, Many<P, I>>,
}

impl<P: Endomorphism, I: Instructions, S: Points<P>> NullaryFnOnce for Addition<'_, P, I, S> {
    type Output = Result<(), Vec<bool>>;

    #[inline(always)]
    fn call(self) -> Self::Output {
        let (k, points, lanes) = (self.kernel, self.points, Many::<P, I>::LANES);
        let zero = Many::<P, I>::zero();
        let groups = self.pairs.len().div_ceil(lanes);
        let (lines, tree) = self.work.room(groups);
        let [mut firsts, mut seconds] = [[points.at(0); MOST_LANES]; 2];
        for (index, pairs) in self.pairs.chunks(lanes).enumerate() {
            for lane in 0..lanes {
                // lanes that are left over repeat the last pair
                let place = pairs[lane.min(pairs.len() - 1)].from as usize;
                firsts[lane] = points.at(place);
                seconds[lane] = points.at(place + 1);
            }
            let line = &mut lines[index];
            [line.x, line.y] = coordinates::<P, I, S>(k, &firsts);
            let [x2, y2] = coordinates::<P, I, S>(k, &seconds);
            line.both = line.x.plus(&x2, k);
            line.rise = y2.minus(&line.y, k);
            let run = x2.minus(&line.x, k);
            line.rise.expand(&run, k, &mut tree[groups + index]);
        }
        inverted(k, tree)?;
        // the points of the next addition are prefetched, a few before each product
        let mut ahead = self.pairs.last().map_or(0, |pair| pair.from as usize + 2)..;
        let mut prefetch = || {
            for place in ahead.by_ref().take((2 * lanes).div_ceil(3)) {
                points.prefetch(k.simd, place);
            }
        };
        let (mut slope, mut x, mut y) = (zero, zero, zero);
        for (index, pairs) in self.pairs.chunks(lanes).enumerate() {
            let line = &lines[index];
            prefetch();
            line.rise.times_base(&tree[groups + index], k, &mut slope);
            prefetch();
            slope.square(k, &mut x);
            let x = x.minus_reduced(&line.both, k);
            prefetch();
            slope.times(&line.x.minus(&x, k), k, &mut y);
            let y = y.minus_reduced(&line.y, k);
            for (coordinate, element) in [x, y].iter().enumerate() {
                element.write(
                    k,
                    #[inline(always)]
                    |lane, one| {
                        if lane < pairs.len() {
                            self.sums[pairs[lane].to as usize][coordinate] = one;
                        }
                    },
                );
            }
        }
        Ok(())
    }
}

/// Inverts the leaves of a tree by the product of all (Montgomery's trick). Fails as
/// `lanes_inverted` does, where one is zero.
///
/// In a tree, no product waits for the one before it.
#[inline(always)]
pub fn inverted<I: Instructions>(k: &Kernel<I>, tree: &mut [Base<I>]) -> Result<(), Vec<bool>> {
    let leaves = tree.len() / 2;
    for node in (1..leaves).rev() {
        let (above, below) = tree.split_at_mut(2 * node);
        below[0].times(&below[1], k, &mut above[node]);
    }
    tree[1] = lanes_inverted(k, &tree[1])?;
    let mut inverse_of_left = Base::zero();
    for node in 1..leaves {
        let (above, below) = tree.split_at_mut(2 * node);
        let (left, right) = below.split_at_mut(1);
        above[node].times(&right[0], k, &mut inverse_of_left);
        above[node].times(&left[0], k, &mut right[0]);
        left[0] = inverse_of_left;
    }
    Ok(())
}

/// The inverse in each lane; or for each lane whether it is zero, if any is.
#[inline(never)]
fn lanes_inverted<I: Instructions>(
    k: &Kernel<I>,
    elements: &Base<I>,
) -> Result<Base<I>, Vec<bool>> {
    let mut lanes = vec![Fq::zero(); Base::<I>::LANES];
    elements.write(k, |lane, one| lanes[lane] = Fq::from_stored(&one));
    if lanes.iter().any(Zero::is_zero) {
        return Err(lanes.iter().map(Zero::is_zero).collect());
    }
    invert(&mut lanes);
    let ones: Vec<_> = lanes.iter().map(Fq::stored).collect();
    Ok(Base::read(k, |lane| &ones[lane]))
}

/// As `Addition`, for any points. Returns the places of the sums that are the identity.
fn add_plainly<P: Endomorphism>(
    points: &impl Points<P>,
    pairs: &[Pair],
    sums: &mut [Point<P>],
) -> Vec<usize> {
    let point = |place| affine::<P>(&signed(points, place));
    let sum = |pair: &Pair| point(pair.from as usize) + point(pair.from as usize + 1);
    let added: Vec<Projective<P>> = pairs.iter().map(sum).collect();
    let mut identities = Vec::new();
    for (pair, sum) in pairs.iter().zip(Projective::normalize_batch(&added)) {
        match sum.xy() {
            Some((x, y)) => sums[pair.to as usize] = [x, y].map(|coordinate| coordinate.stored()),
            None => identities.push(pair.to as usize),
        }
    }
    identities
}

/// A table, and further bases whose places follow the table's.
pub struct TableAdder<'a, P: Endomorphism, I: Instructions> {
    table: &'a Table<P, I>,
    extra: Vec<Row<P>>,
}

impl<P: Endomorphism, I: Instructions> Adder<P> for TableAdder<'_, P, I> {
    type Point = Point<P>;

    fn add_picks(&self, picks: &[Pick], lengths: &mut [usize]) -> Option<Vec<Point<P>>> {
        let (rows, extra) = (&self.table.rows, &self.extra);
        self.table.summed(Picked { rows, extra, picks }, lengths)
    }

    fn add_up(&self, points: &mut Vec<Point<P>>, lengths: &mut [usize]) -> Option<()> {
        *points = self.table.summed(points.as_slice(), lengths)?;
        Some(())
    }

    fn affine(&self, point: &Point<P>) -> Affine<P> {
        affine(point)
    }
}
