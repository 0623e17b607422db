//! Sums of points times scalars, where most of the time of a proof goes.
//!
//! Pippenger's buckets with signed digits, over scalars cut in two (`scalars.rs`). A bucket's
//! points are added in pairs, in affine coordinates and with one inversion for many pairs: six
//! multiplications an addition, against eleven for adding to a bucket in Jacobian coordinates
//! (arkworks 0.5). Processors with AVX2 or AVX-512 add many pairs at a time (`simd_sums.rs`).

use ark_bn254::Fr;
use ark_ec::short_weierstrass::{Affine, Projective};
use ark_ec::{AffineRepr, CurveGroup};
use ark_ff::AdditiveGroup;
use rayon::prelude::*;

use super::affine::Plain;
use super::buckets::{Adder, Pick, buckets, shifted, window_sums};
use super::scalars::{BITS, Endomorphism, Half, Shifted, WINDOWS, halves};
#[cfg(target_arch = "x86_64")]
use super::simd_sums::Table;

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

    /// The scalars from this place on, followed by `others`.
    pub fn rest_then(&self, place: usize, others: Self) -> Self {
        Self([self.0.get(place..).unwrap_or_default(), &others.0].concat())
    }
}

/// The bases of one sum in a proof, without those that are the identity. For example, a wire that
/// is on no row's right side has no base in B.
pub struct Query<P: Endomorphism> {
    /// Index of the wire or power that a base belongs to.
    places: Vec<u32>,
    /// How many points it was given, with the identities.
    given: u32,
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
    /// A query without bases, and with room for so many.
    pub fn with_capacity(count: usize) -> Self {
        Self {
            places: Vec::with_capacity(count),
            given: 0,
            bases: Bases::with_capacity(count),
        }
    }

    /// Appends the points of the next places.
    pub fn extend(&mut self, mut points: Vec<Affine<P>>) {
        let kept = points
            .iter()
            .zip(self.given..)
            .filter(|(p, _)| !p.is_zero());
        self.places.extend(kept.map(|(_, place)| place));
        self.given += points.len() as u32;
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

    fn sum(&self, terms: &[(Pick, Half)], window: usize) -> Projective<P> {
        let plainly = |bases: &[Affine<P>]| sum_by(&Plain(bases), terms, window);
        let sum = match self {
            Self::Plain(bases) => plainly(bases),
            #[cfg(target_arch = "x86_64")]
            Self::Avx2(table) => sum_by(table, terms, window).or_else(|| plainly(&table.affine())),
            #[cfg(all(target_arch = "x86_64", feature = "avx512"))]
            Self::Avx512(table) => {
                sum_by(table, terms, window).or_else(|| plainly(&table.affine()))
            }
        };
        sum.unwrap_or_default() // `Plain` works everywhere
    }

    /// The sum of each bucket's picks; `lengths` says how many picks each bucket has.
    pub fn sums(&self, picks: &[Pick], lengths: &[usize]) -> Vec<Affine<P>> {
        let plainly = |bases: &[Affine<P>]| sums_by(&Plain(bases), picks, lengths);
        let sums = match self {
            Self::Plain(bases) => plainly(bases),
            #[cfg(target_arch = "x86_64")]
            Self::Avx2(table) => {
                sums_by(table, picks, lengths).or_else(|| plainly(&table.affine()))
            }
            #[cfg(all(target_arch = "x86_64", feature = "avx512"))]
            Self::Avx512(table) => {
                sums_by(table, picks, lengths).or_else(|| plainly(&table.affine()))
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
/// Zeros, of which bit-wise gadgets leave many, cost nothing.
pub fn multi_scalar_product<P: Endomorphism>(query: &Query<P>, scalars: &Scalars) -> Projective<P> {
    let mut terms = Vec::with_capacity(2 * query.places.len());
    for (base, place) in query.places.iter().enumerate() {
        for (half, image) in scalars
            .0
            .get(*place as usize)
            .into_iter()
            .flatten()
            .zip([false, true])
        {
            if !half.is_zero() {
                terms.push((Pick::new(base, image), *half));
            }
        }
    }
    let window = window_for(terms.iter().map(|(_, half)| half.bits()).sum());
    query.bases.sum(&terms, window)
}

/// None where the adder cannot work on this thread.
fn sum_by<P: Endomorphism>(
    adder: &impl Adder<P>,
    terms: &[(Pick, Half)],
    window: usize,
) -> Option<Projective<P>> {
    let ready = |(pick, half): &(Pick, Half)| (*pick, Shifted::new(half, window));
    let terms: Vec<(Pick, Shifted)> = terms.iter().map(ready).collect();
    let windows = BITS.div_ceil(window);
    // small windows go together: an inversion serves all of their pairs
    let together = (DIGITS_PER_TASK / terms.len().max(1)).clamp(1, windows);
    let sums: Vec<Vec<Projective<P>>> = (0..windows.div_ceil(together))
        .into_par_iter()
        .map(|task| {
            let first = task * together;
            window_sums(adder, &terms, window, first..windows.min(first + together))
        })
        .collect::<Option<_>>()?;
    let sums = sums.iter().flatten().rev();
    Some(sums.fold(Projective::ZERO, |total, sum| shifted(total, window) + sum))
}

/// The window that costs least for scalars of so many bits in all.
fn window_for(bits: usize) -> usize {
    let cost = |c: &usize| {
        let (buckets, lines) = (1 << (c - 1), 2 << (c / 2));
        bits.div_ceil(*c) * PAIRED + BITS.div_ceil(*c) * (BUCKET * buckets + LINE * lines)
    };
    WINDOWS.min_by_key(cost).unwrap_or(*WINDOWS.start())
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
        let mut query = Query::with_capacity(bases.len());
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
        let plain = sums_by(&Plain(&bases), &picks, &lengths).unwrap();
        assert!(plain.iter().filter(|sum| sum.is_zero()).count() > 60);
        assert_eq!(sums_by(&table, &picks, &lengths), Some(plain));
    }

    #[test]
    fn every_window_gives_the_same_sum() {
        let mut stream = stream();
        let bases = points::<g1::Config>(300, &mut stream);
        for window in WINDOWS {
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
            for bases in [Bases::new(&bases), Bases::Plain(bases.clone())] {
                assert_eq!(bases.sum(&terms, window), theirs, "{window}");
            }
        }
    }

    #[test]
    fn scalars_of_two_lists() {
        let mut stream = stream();
        let bases = points::<g1::Config>(40, &mut stream);
        let random: Vec<Fr> = (0..50).map(|_| Fr::rand(&mut stream)).collect();
        let (first, second) = random.split_at(30);
        let scalars = Scalars::new(first).rest_then(10, Scalars::new(second));
        let ours = multi_scalar_product(&query(&bases), &scalars);
        assert_eq!(ours, Projective::msm_unchecked(&bases, &random[10..]));
    }
}
