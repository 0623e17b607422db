//! Sums of points times scalars, where most of the time of a proof goes.
//!
//! Pippenger's buckets with signed digits, over scalars cut in two (`scalars.rs`). A bucket's
//! points are added in pairs, in affine coordinates and with one inversion for many pairs: six
//! multiplications an addition, against eleven for adding to a bucket in Jacobian coordinates
//! (arkworks 0.5). Processors with AVX2 or AVX-512 add many pairs at a time (`simd_sums.rs`).

use std::iter::zip;
use std::ops::RangeInclusive;

use ark_bn254::Fr;
use ark_ec::short_weierstrass::{Affine, Projective};
use ark_ec::{AffineRepr, CurveGroup};
use ark_ff::AdditiveGroup;
use rayon::prelude::*;

use super::affine::Plain;
use super::buckets::{Adder, Pick, buckets, shifted, window_sums};
use super::digits::{BITS, Digits, Window, Windows};
use super::scalars::{Endomorphism, Half, halves};
#[cfg(target_arch = "x86_64")]
use super::simd_sums::Table;

/// Into how many windows a sum may divide its scalars.
const WINDOW_COUNTS: RangeInclusive<usize> = 8..=42;
/// Multiplications of an addition in a batch.
const PAIRED: usize = 6;
/// Multiplications that a bucket costs when it is added to its row and to its column.
const BUCKET: usize = 2 * PAIRED;
/// Multiplications that a row or a column costs when they are added up.
const LINE: usize = 50;
/// Scalars that one task of the thread pool cuts.
const SCALARS_PER_TASK: usize = 256;
/// Digits for which a task of the thread pool is worth it.
const DIGITS_PER_TASK: usize = 1 << 14;

/// Scalars cut in two, which is done once for all sums that use them.
pub struct Scalars(Vec<[Half; 2]>);

impl Scalars {
    /// Cuts these field elements.
    pub fn new(values: &[Fr]) -> Self {
        let cut = values.par_iter().with_min_len(SCALARS_PER_TASK);
        Self(cut.map(halves).collect())
    }

    /// These scalars, followed by `others`.
    pub fn followed_by(&self, others: Self) -> Self {
        Self([self.0.as_slice(), &others.0].concat())
    }
}

/// The bases of one sum in a proof, without those that are the identity. For example, a wire that
/// is on no row's right side has no base in B.
pub struct Query<P: Endomorphism> {
    /// Index of the scalar that a base belongs to.
    places: Vec<u32>,
    /// The place of the next point that it is given.
    next_place: u32,
    bases: Bases<P>,
}

/// Points as this processor adds them fastest.
pub enum Bases<P: Endomorphism> {
    /// Points in arkworks' form.
    Plain(Vec<Affine<P>>),
    /// Points in the form for AVX2 and FMA.
    #[cfg(target_arch = "x86_64")]
    Avx2(Table<P, pulp::x86::V3>),
    /// Points in the form for AVX-512.
    #[cfg(all(target_arch = "x86_64", feature = "avx512"))]
    Avx512(Table<P, pulp::x86::V4>),
}

impl<P: Endomorphism> Query<P> {
    /// A query without bases, and with room for `count`. The scalars before `first_place` get none.
    pub fn new(first_place: usize, count: usize) -> Self {
        Self {
            places: Vec::with_capacity(count),
            next_place: first_place as u32,
            bases: Bases::with_capacity(count),
        }
    }

    /// Appends the points of the next places.
    pub fn extend(&mut self, mut points: Vec<Affine<P>>) {
        let kept = points
            .iter()
            .zip(self.next_place..)
            .filter(|(p, _)| !p.is_zero());
        self.places.extend(kept.map(|(_, place)| place));
        self.next_place += points.len() as u32;
        points.retain(|point| !point.is_zero());
        self.bases.extend(&points);
    }
}

impl<P: Endomorphism> Bases<P> {
    /// The points must not include the identity.
    pub fn new(points: &[Affine<P>]) -> Self {
        let mut bases = Self::with_capacity(points.len());
        bases.extend(points);
        bases
    }

    fn with_capacity(count: usize) -> Self {
        #[cfg(all(target_arch = "x86_64", feature = "avx512"))]
        if let Some(table) = Table::with_capacity(count) {
            return Self::Avx512(table);
        }
        #[cfg(target_arch = "x86_64")]
        if let Some(table) = Table::with_capacity(count) {
            return Self::Avx2(table);
        }
        Self::Plain(Vec::with_capacity(count))
    }

    fn extend(&mut self, points: &[Affine<P>]) {
        match self {
            Self::Plain(bases) => bases.extend_from_slice(points),
            #[cfg(target_arch = "x86_64")]
            Self::Avx2(table) => table.extend(points),
            #[cfg(all(target_arch = "x86_64", feature = "avx512"))]
            Self::Avx512(table) => table.extend(points),
        }
    }

    /// The sum of the terms, whose picks may go on into the `extra` bases.
    fn sum(&self, extra: &[Affine<P>], terms: &[(Pick, Half)], windows: Windows) -> Projective<P> {
        let plainly = |bases: &[Affine<P>]| sum_by(&Plain { bases, extra }, terms, windows);
        let sum = match self {
            Self::Plain(bases) => plainly(bases),
            #[cfg(target_arch = "x86_64")]
            Self::Avx2(table) => {
                sum_by(&table.adder(extra), terms, windows).or_else(|| plainly(&table.affine()))
            }
            #[cfg(all(target_arch = "x86_64", feature = "avx512"))]
            Self::Avx512(table) => {
                sum_by(&table.adder(extra), terms, windows).or_else(|| plainly(&table.affine()))
            }
        };
        sum.unwrap_or_default() // `Plain` works everywhere
    }

    /// The sum of each bucket's picks; `lengths` says how many picks each bucket has.
    pub fn sums(&self, picks: &[Pick], lengths: &[usize]) -> Vec<Affine<P>> {
        let plainly = |bases: &[Affine<P>]| sums_by(&Plain { bases, extra: &[] }, picks, lengths);
        let sums = match self {
            Self::Plain(bases) => plainly(bases),
            #[cfg(target_arch = "x86_64")]
            Self::Avx2(table) => {
                sums_by(&table.adder(&[]), picks, lengths).or_else(|| plainly(&table.affine()))
            }
            #[cfg(all(target_arch = "x86_64", feature = "avx512"))]
            Self::Avx512(table) => {
                sums_by(&table.adder(&[]), picks, lengths).or_else(|| plainly(&table.affine()))
            }
        };
        sums.unwrap_or_default() // `Plain` works everywhere
    }
}

/// None where the adder cannot work on this thread.
fn sums_by<P: Endomorphism, A: Adder<P>>(
    adder: &A,
    picks: &[Pick],
    lengths: &[usize],
) -> Option<Vec<Affine<P>>> {
    let mut lengths = lengths.to_vec();
    let points = adder.add_picks(picks, &mut lengths)?;
    let sum = |bucket: &[A::Point]| {
        let points = bucket.iter().map(|point| adder.affine(point));
        points.fold(Projective::ZERO, |sum, point| sum + point)
    };
    let sums: Vec<Projective<P>> = buckets(&points, &lengths).map(sum).collect();
    Some(Projective::normalize_batch(&sums))
}

/// The sum of a query's bases, each times the scalar at its place.
///
/// Zeros, of which bit-wise gadgets leave many, cost nothing. Bases with equal scalars are added
/// first, and their sum is multiplied once. Such scalars are the ones of those gadgets, and the
/// hashes that two paths of a tree share.
pub fn multi_scalar_product<P: Endomorphism>(query: &Query<P>, scalars: &Scalars) -> Projective<P> {
    let factors = sort_factors(query, scalars);
    let mut terms = Vec::with_capacity(2 * factors.len());
    let (mut picks, mut lengths, mut shared_scalars) = (Vec::new(), Vec::new(), Vec::new());
    for group in factors.chunk_by(Factor::has_same_scalar) {
        match group {
            [] => {}
            [single] => terms.extend(split_term(single.base as usize, single.scalar)),
            [first, ..] => {
                picks.extend(
                    group
                        .iter()
                        .map(|each| Pick::new(each.base as usize, false)),
                );
                lengths.push(group.len());
                shared_scalars.push(first.scalar);
            }
        }
    }
    drop(factors);
    let mut extra = Vec::with_capacity(shared_scalars.len());
    for (sum, scalar) in zip(query.bases.sums(&picks, &lengths), shared_scalars) {
        // opposite bases cancel, and no base may be the identity
        if !sum.is_zero() {
            terms.extend(split_term(query.places.len() + extra.len(), scalar));
            extra.push(sum);
        }
    }
    let windows = choose_windows(terms.iter().map(|(_, half)| half.bits()).sum());
    query.bases.sum(&extra, &terms, windows)
}

/// A scalar that is not zero, and the index of its base.
struct Factor<'a> {
    /// The scalar's lowest bits, which are compared without following the reference.
    key: u32,
    base: u32,
    scalar: &'a [Half; 2],
}

impl Factor<'_> {
    fn has_same_scalar(&self, other: &Self) -> bool {
        self.key == other.key && self.scalar == other.scalar
    }
}

/// The factors of a sum, sorted so that equal scalars are neighbours. Another scalar with the same
/// key may come between them, which only costs time.
fn sort_factors<'a, P: Endomorphism>(query: &Query<P>, scalars: &'a Scalars) -> Vec<Factor<'a>> {
    let mut factors = Vec::with_capacity(query.places.len());
    for (place, base) in zip(&query.places, 0..) {
        if let Some(scalar @ [first, second]) = scalars.0.get(*place as usize)
            && !(first.is_zero() && second.is_zero())
        {
            let key = first.value() as u32;
            factors.push(Factor { key, base, scalar });
        }
    }
    factors.sort_unstable_by_key(|factor| factor.key);
    factors
}

/// A base times a scalar, as terms of the base and of its image.
fn split_term(base: usize, scalar: &[Half; 2]) -> impl Iterator<Item = (Pick, Half)> {
    let picks = [false, true].map(|image| Pick::new(base, image));
    zip(picks, *scalar).filter(|(_, half)| !half.is_zero())
}

/// None where the adder cannot work on this thread.
fn sum_by<P: Endomorphism>(
    adder: &impl Adder<P>,
    terms: &[(Pick, Half)],
    windows: Windows,
) -> Option<Projective<P>> {
    let prepare = |(pick, half): &(Pick, Half)| (*pick, windows.digits(*half));
    let terms: Vec<(Pick, Digits)> = terms.iter().map(prepare).collect();
    let windows: Vec<Window> = (0..windows.count()).map(|i| windows.at(i)).collect();
    // small windows go together: an inversion serves all of their pairs
    let together = (DIGITS_PER_TASK / terms.len().max(1)).max(1);
    let sums: Vec<Vec<Projective<P>>> = windows
        .par_chunks(together)
        .map(|windows| window_sums(adder, &terms, windows))
        .collect::<Option<_>>()?;
    let add = |total, (window, sum): (&Window, _)| shifted(total, window.width) + sum;
    let highest_first = zip(&windows, sums.concat()).rev();
    Some(highest_first.fold(Projective::ZERO, add))
}

/// The windows that cost least for scalars of so many bits in all.
fn choose_windows(bits: usize) -> Windows {
    let cost = |count: &usize| {
        let windows = Windows::evenly(*count);
        let of_buckets = |index| {
            let width = windows.at(index).width;
            BUCKET * (1 << (width - 1)) + LINE * (2 << (width / 2))
        };
        bits.div_ceil(BITS) * count * PAIRED + (0..*count).map(of_buckets).sum::<usize>()
    };
    let count = WINDOW_COUNTS.min_by_key(cost);
    Windows::evenly(count.unwrap_or(*WINDOW_COUNTS.end()))
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "arkworks is the reference")]
mod tests {
    use super::*;
    use crate::zk::scalars::tests::{scalars, stream};
    use ark_bn254::{g1, g2};
    use ark_ec::VariableBaseMSM;
    use ark_ec::short_weierstrass::SWCurveConfig;
    use ark_ff::UniformRand;
    use rand::Rng;
    use rand_chacha::ChaCha20Rng;

    /// Numbers of points around the sizes of a pair, a batch of pairs, a task and a larger window.
    const SIZES: [usize; 14] = [0, 1, 2, 3, 31, 32, 33, 63, 64, 65, 127, 255, 257, 1_000];

    fn query<P: Endomorphism>(bases: &[Affine<P>]) -> Query<P> {
        let mut query = Query::new(0, bases.len());
        for part in bases.chunks(100) {
            query.extend(part.to_vec());
        }
        query
    }

    /// Our sum equals arkworks' sum, with each set of instructions that this processor has.
    fn agrees<P: Endomorphism>(bases: &[Affine<P>], scalars: &[Fr])
    where
        Projective<P>: VariableBaseMSM<MulBase = Affine<P>, ScalarField = Fr>,
    {
        let theirs = Projective::<P>::msm_unchecked(bases, scalars);
        let mut query = query(bases);
        let scalars = Scalars::new(scalars);
        let ours = multi_scalar_product(&query, &scalars);
        assert_eq!(ours, theirs, "{} points", bases.len());
        let finite: Vec<_> = bases.iter().copied().filter(|p| !p.is_zero()).collect();
        #[cfg(target_arch = "x86_64")]
        if let Some(mut table) = Table::with_capacity(0) {
            table.extend(&finite);
            query.bases = Bases::Avx2(table);
            let ours = multi_scalar_product(&query, &scalars);
            assert_eq!(ours, theirs, "{} points, with AVX2", bases.len());
        }
        query.bases = Bases::Plain(finite);
        let ours = multi_scalar_product(&query, &scalars);
        assert_eq!(ours, theirs, "{} points, plainly", bases.len());
    }

    fn points<P: SWCurveConfig>(count: usize, stream: &mut ChaCha20Rng) -> Vec<Affine<P>> {
        let points: Vec<_> = (0..count).map(|_| Projective::<P>::rand(stream)).collect();
        Projective::normalize_batch(&points)
    }

    fn at_every_size<P: Endomorphism>(largest: usize)
    where
        Projective<P>: VariableBaseMSM<MulBase = Affine<P>, ScalarField = Fr>,
    {
        let mut stream = stream();
        for count in SIZES.into_iter().filter(|count| *count <= largest) {
            let mut bases = points::<P>(count, &mut stream);
            let mut random: Vec<Fr> = (0..count).map(|_| Fr::rand(&mut stream)).collect();
            agrees(&bases, &random);
            // as a circuit has them: bits, small numbers, and elements near both ends
            for (index, scalar) in random.iter_mut().enumerate() {
                match index % 6 {
                    0 => *scalar = Fr::from(0u64),
                    1 | 2 => *scalar = Fr::from(1u64),
                    3 => *scalar = Fr::from(index as u64),
                    4 => *scalar = -Fr::from(index as u64),
                    _ => {}
                }
            }
            agrees(&bases, &random);
            // few different points, their opposites, images and the identity, under few scalars
            let known: Vec<Affine<P>> = bases.iter().take(3).copied().collect();
            let few: Vec<Fr> = [0, 1, 2, 5]
                .map(Fr::from)
                .into_iter()
                .chain(random)
                .collect();
            let mut drawn = Vec::with_capacity(count);
            for base in &mut bases {
                let point = known[stream.gen_range(0..known.len())];
                *base = match stream.gen_range(0..6) {
                    0 => Affine::identity(),
                    1 | 2 => -point,
                    3 => P::image(&point),
                    _ => point,
                };
                let scalar = few[stream.gen_range(0..few.len().min(12))];
                drawn.push(if stream.r#gen() { -scalar } else { scalar });
            }
            agrees(&bases, &drawn);
        }
    }

    #[test]
    fn agrees_with_arkworks_in_g1() {
        at_every_size::<g1::Config>(1_000);
    }

    #[test]
    fn agrees_with_arkworks_in_g2() {
        at_every_size::<g2::Config>(257);
    }

    #[test]
    fn scalars_where_something_may_go_wrong() {
        fn check<P: Endomorphism>(every: usize)
        where
            Projective<P>: VariableBaseMSM<MulBase = Affine<P>, ScalarField = Fr>,
        {
            let mut stream = stream();
            let edges: Vec<Fr> = scalars(10, &mut stream)
                .into_iter()
                .step_by(every)
                .collect();
            agrees(&points::<P>(edges.len(), &mut stream), &edges);
            let [point] = points::<P>(1, &mut stream)[..] else {
                panic!("one point")
            };
            for scalar in &edges {
                agrees(&[point], &[*scalar]);
            }
        }
        check::<g1::Config>(1);
        check::<g2::Config>(3);
    }

    #[test]
    fn points_that_meet_themselves_their_opposites_and_the_identity() {
        fn check<P: Endomorphism>(count: usize)
        where
            Projective<P>: VariableBaseMSM<MulBase = Affine<P>, ScalarField = Fr>,
        {
            let mut stream = stream();
            let point = Affine::<P>::generator();
            for scalar in [Fr::from(1u64), -Fr::from(1u64), Fr::rand(&mut stream)] {
                let all = vec![scalar; count];
                for run in [count + 1, 1, 2] {
                    let sign = |i: usize| {
                        if (i / run).is_multiple_of(2) {
                            point
                        } else {
                            -point
                        }
                    };
                    agrees::<P>(&(0..count).map(sign).collect::<Vec<_>>(), &all);
                }
                let mut few = vec![Affine::identity(); count];
                agrees::<P>(&few, &all);
                few.iter_mut().step_by(3).for_each(|base| *base = point);
                agrees::<P>(&few, &all);
            }
        }
        check::<g1::Config>(400);
        check::<g2::Config>(200);
    }

    #[test]
    #[cfg(target_arch = "x86_64")]
    fn opposite_points_do_not_end_the_vector_arithmetic() {
        let Some(mut table) = Table::<g1::Config, pulp::x86::V3>::with_capacity(0) else {
            return;
        };
        let mut stream = stream();
        let bases = points::<g1::Config>(50, &mut stream);
        table.extend(&bases);
        // pairs that cancel or double, at once and as sums of later rounds
        let lengths: Vec<usize> = (0..600).map(|_| stream.gen_range(0..12)).collect();
        let mut picks = Vec::new();
        for length in &lengths {
            let first = stream.gen_range(0..48);
            let pick = |_| Pick::new(first + stream.gen_range(0..2), false).signed(stream.r#gen());
            picks.extend((0..*length).map(pick));
        }
        let (bases, extra) = (bases.as_slice(), &[]);
        let plain = sums_by(&Plain { bases, extra }, &picks, &lengths).unwrap();
        assert!(plain.iter().filter(|sum| sum.is_zero()).count() > 60);
        assert_eq!(sums_by(&table.adder(extra), &picks, &lengths), Some(plain));
    }

    #[test]
    fn every_window_gives_the_same_sum() {
        let mut stream = stream();
        let bases = points::<g1::Config>(300, &mut stream);
        for windows in WINDOW_COUNTS.map(Windows::evenly) {
            let window = windows.at(0).width;
            // digits at both ends, in the first window and in the second
            let end = 1u64 << (window - 1);
            let edges = [
                1,
                end - 1,
                end,
                end + 1,
                2 * end - 1,
                2 * end,
                end << window,
            ];
            let mut scalars: Vec<Fr> = (0..300).map(|_| Fr::rand(&mut stream)).collect();
            for (scalar, edge) in scalars.iter_mut().zip(edges) {
                *scalar = Fr::from(edge);
            }
            let terms: Vec<(Pick, Half)> = scalars
                .iter()
                .enumerate()
                .flat_map(|(base, scalar)| {
                    let [first, second] = halves(scalar);
                    [
                        (Pick::new(base, false), first),
                        (Pick::new(base, true), second),
                    ]
                })
                .collect();
            let theirs = Projective::msm_unchecked(&bases, &scalars);
            let (bases, extra) = bases.split_at(200);
            for bases in [Bases::new(bases), Bases::Plain(bases.to_vec())] {
                assert_eq!(bases.sum(extra, &terms, windows), theirs, "{window}");
            }
        }
    }

    #[test]
    fn equal_scalars_are_told_from_those_with_the_same_lowest_bits() {
        fn check<P: Endomorphism>()
        where
            Projective<P>: VariableBaseMSM<MulBase = Affine<P>, ScalarField = Fr>,
        {
            let mut stream = stream();
            let mut few = [7, 7 + (1 << 32), 7 + (1 << 100), 1u128 << 32]
                .map(Fr::from)
                .to_vec();
            few.extend((0..60).map(|_| Fr::rand(&mut stream)));
            let mut bases = points::<P>(200, &mut stream);
            let draw = |index| few[stream.gen_range(0..if index < 50 { 4 } else { few.len() })];
            let mut scalars: Vec<Fr> = (0..200).map(draw).collect();
            // one group cancels, so the sums of the later groups move up
            bases.extend([bases[0], -bases[0]]);
            scalars.extend([Fr::from(3u64); 2]);
            agrees(&bases, &scalars);
        }
        check::<g1::Config>();
        check::<g2::Config>();
    }

    #[test]
    fn scalars_of_two_lists() {
        let mut stream = stream();
        let bases = points::<g1::Config>(40, &mut stream);
        let random: Vec<Fr> = (0..50).map(|_| Fr::rand(&mut stream)).collect();
        let (first, second) = random.split_at(30);
        let scalars = Scalars::new(first).followed_by(Scalars::new(second));
        let mut query = Query::new(10, bases.len());
        query.extend(bases.clone());
        let ours = multi_scalar_product(&query, &scalars);
        assert_eq!(ours, Projective::msm_unchecked(&bases, &random[10..]));
    }
}
