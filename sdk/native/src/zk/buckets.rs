//! The buckets of Pippenger's method. An `Adder` adds up their points.

use ark_ec::short_weierstrass::{Affine, Projective, SWCurveConfig};
use ark_ff::AdditiveGroup;
use std::hint::select_unpredictable;
use std::iter::zip;

use super::digits::{Digits, Window};

/// Pairs below which an inversion costs more than it saves.
pub const FEWEST_PAIRS: usize = 32;

/// A base, its image by the endomorphism, or the opposite of one of them.
#[derive(Clone, Copy, Default)]
pub struct Pick(u32);

impl Pick {
    /// The base at this place, or with `image` its image.
    pub fn new(base: usize, image: bool) -> Self {
        Self((base as u32) << 2 | u32::from(image) << 1)
    }

    /// The same pick, or its opposite if `negative`.
    pub fn signed(self, negative: bool) -> Self {
        Self(self.0 | u32::from(negative))
    }

    /// The base, from two lists whose places are counted as one.
    #[inline(always)]
    pub fn base<'a, T>(self, bases: &'a [T], extra: &'a [T]) -> Option<&'a T> {
        let place = (self.0 >> 2) as usize;
        let in_extra = (extra, place.wrapping_sub(bases.len()));
        let (list, place) = select_unpredictable(place < bases.len(), (bases, place), in_extra);
        list.get(place)
    }

    /// Whether the base's image is picked.
    pub fn image(self) -> bool {
        self.0 & 2 != 0
    }

    /// Whether the opposite is picked.
    pub fn negative(self) -> bool {
        self.0 & 1 != 0
    }
}

/// Adds up the points of many buckets. The buckets are stored one after another, and `lengths` says
/// how many points each bucket has.
pub trait Adder<P: SWCurveConfig>: Sync {
    /// A point as this adder has it.
    type Point: Copy;

    /// Adds up bases. None where this adder cannot work on this thread.
    fn add_picks(&self, picks: &[Pick], lengths: &mut [usize]) -> Option<Vec<Self::Point>>;

    /// Adds each bucket's points to each other until few pairs are left.
    fn add_up(&self, points: &mut Vec<Self::Point>, lengths: &mut [usize]) -> Option<()>;

    /// The point in arkworks' form.
    fn affine(&self, point: &Self::Point) -> Affine<P>;
}

/// The points of each bucket.
pub fn buckets<'a, T>(points: &'a [T], lengths: &'a [usize]) -> impl Iterator<Item = &'a [T]> {
    lengths.iter().scan(points, |rest, length| {
        let (bucket, after) = rest.split_at_checked(*length)?;
        *rest = after;
        Some(bucket)
    })
}

/// How many pairs the buckets hold.
pub fn pairs(lengths: &[usize]) -> usize {
    lengths.iter().map(|length| length / 2).sum()
}

/// What the digits of some windows add up to, window by window; bucket b of a window holds the
/// points of digits b and -b.
///
/// Bucket b is in row b / width and in column b % width: rows and columns are added up together, in
/// the same pairs.
pub fn window_sums<P: SWCurveConfig, A: Adder<P>>(
    adder: &A,
    terms: &[(Pick, Digits)],
    windows: &[Window],
) -> Option<Vec<Projective<P>>> {
    let bits = windows.iter().map(|window| window.width).max()?;
    let width = 1 << (bits / 2);
    let rows = (1 << (bits - 1)) / width + 1;
    let mut lengths = vec![0; windows.len() * rows * width];
    let mut picks = Vec::with_capacity(windows.len() * terms.len());
    for (window, lengths) in zip(windows, lengths.chunks_mut(rows * width)) {
        sort_into_buckets(terms, *window, lengths, &mut picks);
    }
    let mut points = adder.add_picks(&picks, &mut lengths)?;
    let mut lines: Vec<usize> = lengths.chunks(width).map(|row| row.iter().sum()).collect();
    append_columns(&mut points, &lengths, &mut lines, width, rows);
    adder.add_up(&mut points, &mut lines)?;
    let points: Vec<Affine<P>> = points.iter().map(|point| adder.affine(point)).collect();
    let mut points = points.as_slice();
    let mut sums = Vec::with_capacity(2 * windows.len());
    let (of_rows, of_columns) = lines.split_at_checked(windows.len() * rows)?;
    for lengths in of_rows.chunks(rows).chain(of_columns.chunks(width)) {
        let (line, after) = points.split_at_checked(lengths.iter().sum())?;
        sums.push(weighted(line, lengths));
        points = after;
    }
    let (of_rows, of_columns) = sums.split_at_checked(windows.len())?;
    let both = of_rows.iter().zip(of_columns);
    Some(
        both.map(|(rows, columns)| shifted(*rows, bits / 2) + columns)
            .collect(),
    )
}

/// The point times 2^bits.
pub fn shifted<P: SWCurveConfig>(mut point: Projective<P>, bits: usize) -> Projective<P> {
    for _ in 0..bits {
        point.double_in_place();
    }
    point
}

/// Appends the bases with their digits' signs to `picks`, bucket after bucket, and puts the size of
/// each bucket into `lengths`. This is a counting sort, which reads each digit twice.
fn sort_into_buckets(
    terms: &[(Pick, Digits)],
    window: Window,
    lengths: &mut [usize],
    picks: &mut Vec<Pick>,
) {
    let mut places = vec![0u32; lengths.len()];
    for (_, digits) in terms {
        if let Some(count) = places.get_mut(digits.get(window).unsigned_abs() as usize) {
            *count += 1;
        }
    }
    // each count becomes the place of its bucket's next pick
    let mut end = picks.len();
    for (place, length) in zip(&mut places, lengths).skip(1) {
        *length = std::mem::replace(place, end as u32) as usize;
        end += *length;
    }
    picks.resize(end, Pick::default());
    if let Some(of_zero) = places.first_mut() {
        *of_zero = end as u32; // past the end, which leaves out the picks of the digit zero
    }
    for (pick, digits) in terms {
        let digit = digits.get(window);
        if let Some(place) = places.get_mut(digit.unsigned_abs() as usize)
            && let Some(slot) = picks.get_mut(*place as usize)
        {
            *slot = pick.signed(digit < 0);
            *place += 1;
        }
    }
}

/// Appends a second copy of the buckets' points, column after column.
fn append_columns<T: Copy>(
    points: &mut Vec<T>,
    lengths: &[usize],
    lines: &mut Vec<usize>,
    width: usize,
    rows: usize,
) {
    let buckets: Vec<&[T]> = buckets(points, lengths).collect();
    let mut columns = Vec::with_capacity(points.len());
    for buckets in buckets.chunks(rows * width) {
        for column in 0..width {
            let before = columns.len();
            for bucket in buckets.iter().skip(column).step_by(width) {
                columns.extend_from_slice(bucket);
            }
            lines.push(columns.len() - before);
        }
    }
    points.append(&mut columns);
}

/// The sum of all rows (or columns), each times its index.
fn weighted<P: SWCurveConfig>(points: &[Affine<P>], lengths: &[usize]) -> Projective<P> {
    let (mut running, mut total) = (Projective::ZERO, Projective::ZERO);
    let mut end = points.len();
    for length in lengths.iter().skip(1).rev() {
        let start = end.saturating_sub(*length);
        for point in points.get(start..end).unwrap_or_default() {
            running += point;
        }
        total += running;
        end = start;
    }
    total
}
