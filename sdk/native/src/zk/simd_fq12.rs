//! Elements of the field that pairings lead to, Fq12, with AVX2 and FMA.
//!
//! An element is a polynomial of degree 5 in w over Fq2, with w^6 = 9 + u and u^2 = -1. Its twelve
//! numbers, which `simd_field` describes, lie side by side in three vectors. So a product is a sum
//! of vectors times vectors, and only the sum is taken modulo p.

// each index is a constant, or below a constant length, once loops are unrolled; plain loops over
// vectors become the shortest code
#![allow(clippy::indexing_slicing, clippy::needless_range_loop)]

use std::arch::x86_64::{__m256d, __m256i};
use std::array::from_fn;

use ark_bn254::{Fq, Fq2, Fq6, Fq12};
use pulp::{NullaryFnOnce, cast};

use super::simd_field::{
    BITS, Kernel, LIMBS, Limbs, Packed, UNIT, Vectorized, Vectors, power_of_two, reduced, zero,
};

/// Coefficients of a polynomial.
const TERMS: usize = 6;
/// Whole numbers, as many as there are lanes in three vectors.
type Integers = [__m256i; 3];

/// The coefficients limb by limb: their real and their imaginary parts, each at most p / 2.
#[derive(Clone, Copy)]
pub struct Element([[[f64; 2]; TERMS]; LIMBS]);

/// In a product, the coefficient of w^m is a sum of six products of two coefficients, one for each
/// row here. The m-th number in a row is the power of w of the first factor's coefficient. The
/// power of the second factor's coefficient makes up the rest to m, or to m + 6. For a line, only
/// the first three rows are needed.
const ALL: [[usize; TERMS]; TERMS] = [[0; 6], [1; 6], [3; 6], [2; 6], [4; 6], [5; 6]];
/// For a cyclotomic square: those terms that are in the squares of a + b w^3, a w + b w^4 and a w^2
/// + b w^5.
const FOURTH: [[usize; TERMS]; 2] = [[0, 2, 1, 0, 2, 1], [3, 5, 4, 3, 5, 4]];

impl Element {
    /// An element with these coefficients, each after its power of w; the others are zero.
    pub fn new<const N: usize>(coefficients: [(usize, &Fq2); N]) -> Self {
        let mut element = Self([[[0.0; 2]; TERMS]; LIMBS]);
        for (term, Fq2 { c0, c1, .. }) in coefficients {
            let (real, other) = (c0.stored().all(), c1.stored().all());
            for limb in 0..LIMBS {
                element.0[limb][term] = [real[limb], other[limb]];
            }
        }
        element
    }

    /// The product.
    pub fn times(&self, other: &Self, k: &Kernel) -> Self {
        k.simd.vectorize(Product::<6, false>(k, self, other))
    }

    /// The product with a line, of which only the coefficients of 1, w and w^3 are not zero.
    pub fn times_line(&self, line: &Self, k: &Kernel) -> Self {
        k.simd.vectorize(Product::<3, false>(k, line, self))
    }

    /// The square of an element whose order divides p^4 - p^2 + 1 (Granger and Scott, PKC 2010).
    pub fn cyclotomic_square(&self, k: &Kernel) -> Self {
        k.simd.vectorize(Product::<2, true>(k, self, self))
    }

    /// The element with -w for w, which is the inverse where `cyclotomic_square` can be used.
    pub fn conjugate(mut self) -> Self {
        for limb in &mut self.0 {
            for odd in limb.iter_mut().skip(1).step_by(2) {
                *odd = odd.map(|part| -part);
            }
        }
        self
    }

    #[inline(always)]
    fn packed(&self) -> Packed<3> {
        self.0.map(cast)
    }
}

impl From<Packed<3>> for Element {
    #[inline(always)]
    fn from(packed: Packed<3>) -> Self {
        Self(packed.map(cast))
    }
}

impl From<&Fq12> for Element {
    fn from(Fq12 { c0: even, c1: odd }: &Fq12) -> Self {
        let (even, odd) = ([&even.c0, &even.c1, &even.c2], [&odd.c0, &odd.c1, &odd.c2]);
        Self::new(from_fn::<_, TERMS, _>(|term| {
            (term, [even, odd][term % 2][term / 2])
        }))
    }
}

impl From<&Element> for Fq12 {
    fn from(element: &Element) -> Self {
        let [a, b, c, d, e, f] = from_fn(|term| {
            let part = |part| Fq::from_stored(&Limbs::new(element.0.map(|limb| limb[term][part])));
            Fq2::new(part(0), part(1))
        });
        Self::new(Fq6::new(a, c, e), Fq6::new(b, d, f))
    }
}

/// Times u: a + b u becomes -b + a u.
#[inline(always)]
fn times_u(k: &Kernel, x: __m256d) -> __m256d {
    let signs = cast([-0.0f64, 0.0, -0.0, 0.0]);
    let turned = k.simd.avx._mm256_permute_pd::<0b0101>(x);
    k.simd.avx._mm256_xor_pd(turned, signs)
}

/// Times w^6 = 9 + u.
#[inline(always)]
fn times_w6(k: &Kernel, x: &Packed<3>) -> Packed<3> {
    let three: __m256d = cast([3.0f64; 4]);
    let mut sum = *x;
    for limb in 0..LIMBS {
        for n in 0..3 {
            sum[limb][n] = k.simd.avx._mm256_mul_pd(x[limb][n], three);
        }
    }
    sum = reduced(k, sum);
    for limb in 0..LIMBS {
        for n in 0..3 {
            let by_u = times_u(k, x[limb][n]);
            sum[limb][n] = k.simd.fma._mm256_fmadd_pd(sum[limb][n], three, by_u);
        }
    }
    reduced(k, sum)
}

/// x y / 2^255 modulo p, in the first N rows of `ALL`; or a cyclotomic square.
struct Product<'a, const N: usize, const SQUARE: bool>(&'a Kernel, &'a Element, &'a Element);

impl<const N: usize, const SQUARE: bool> NullaryFnOnce for Product<'_, N, SQUARE> {
    type Output = Element;

    #[inline(always)]
    fn call(self) -> Element {
        let Self(k, x, y) = self;
        // y's coefficients, after those of y w^6 for what goes beyond w^5
        let beyond = Element::from(times_w6(k, &y.packed()));
        let mut taken = [[[0.0; 2]; 2 * TERMS]; LIMBS];
        for limb in 0..LIMBS {
            taken[limb][..TERMS].copy_from_slice(&beyond.0[limb]);
            taken[limb][TERMS..].copy_from_slice(&y.0[limb]);
        }
        // (a + b u) y = a y + b u y, where a and b stand in both lanes of a coefficient
        let (mut left, mut right) = ([[zero(); 2]; N], [[zero(); 2]; N]);
        for term in 0..N {
            let needed = if SQUARE { FOURTH[term] } else { ALL[term] };
            for limb in 0..LIMBS {
                for n in 0..3 {
                    let (to, from) = (TERMS + 2 * n, [needed[2 * n], needed[2 * n + 1]]);
                    let of_x = cast([x.0[limb][from[0]], x.0[limb][from[1]]]);
                    let of_y = cast([taken[limb][to - from[0]], taken[limb][to + 1 - from[1]]]);
                    left[term][0][limb][n] = k.simd.avx._mm256_permute_pd::<0b0000>(of_x);
                    left[term][1][limb][n] = k.simd.avx._mm256_permute_pd::<0b1111>(of_x);
                    right[term][0][limb][n] = of_y;
                    right[term][1][limb][n] = times_u(k, of_y);
                }
            }
        }
        let mut product = sum_of_products(k, left.as_flattened(), right.as_flattened());
        if SQUARE {
            let (three, twice) = (cast([3.0f64; 4]), cast([-2.0f64, -2.0, 2.0, 2.0]));
            let own = x.packed();
            for limb in 0..LIMBS {
                for n in 0..3 {
                    let more = k.simd.avx._mm256_mul_pd(own[limb][n], twice);
                    let square = product[limb][n];
                    product[limb][n] = k.simd.fma._mm256_fmadd_pd(square, three, more);
                }
            }
        }
        Element::from(reduced(k, product))
    }
}

/// 1.5 times 2^52 units of each column: adding this to a smaller number rounds that number to whole
/// units, and leaves them in the lowest bits.
const CENTRES: [f64; 2 * LIMBS] = {
    let mut centres = [0.0; 2 * LIMBS];
    let mut place = 0;
    while place < centres.len() {
        centres[place] = 1.5 * power_of_two(52 + BITS * place as i32 - 2 * UNIT);
        place += 1;
    }
    centres
};

#[inline(always)]
fn all(integer: i64) -> __m256i {
    cast([integer; 4])
}

/// The sum of products at one place. Each product is cut in two whole numbers, whose bits are added
/// up.
struct Column {
    centres: [f64; 2],
    above: __m256d,
    both: __m256d,
    low: Integers,
    high: Integers,
    products: i64,
}

impl Column {
    #[inline(always)]
    fn new(place: usize) -> Self {
        let centres = [CENTRES[place], CENTRES[place + 1]];
        Self {
            centres,
            above: cast([centres[1]; 4]),
            both: cast([centres[0] + centres[1]; 4]),
            low: [all(0); 3],
            high: [all(0); 3],
            products: 0,
        }
    }

    /// Adds a product of limbs of at most 2^51 units.
    #[inline(always)]
    fn add(&mut self, k: &Kernel, a: &Vectors<3>, b: &Vectors<3>) {
        for n in 0..3 {
            let high = k.simd.fma._mm256_fmadd_pd(a[n], b[n], self.above);
            let rest = k.simd.avx._mm256_sub_pd(self.both, high);
            let low = k.simd.fma._mm256_fmadd_pd(a[n], b[n], rest);
            self.high[n] = k.simd.avx2._mm256_add_epi64(self.high[n], cast(high));
            self.low[n] = k.simd.avx2._mm256_add_epi64(self.low[n], cast(low));
        }
        self.products += 1;
    }

    /// What the column holds, and what the next one begins with.
    #[inline(always)]
    fn sums(&self, k: &Kernel, before: &Integers) -> [Integers; 2] {
        let [low, high] = self
            .centres
            .map(|centre| all((centre.to_bits() as i64).wrapping_mul(self.products)));
        let avx2 = k.simd.avx2;
        let mut sums = [self.low, self.high];
        for n in 0..3 {
            sums[0][n] = avx2._mm256_add_epi64(before[n], avx2._mm256_sub_epi64(sums[0][n], low));
            sums[1][n] = avx2._mm256_sub_epi64(sums[1][n], high);
        }
        sums
    }
}

/// Cuts a column's sum: at most half a unit of the next column stays, and the rest goes there.
#[inline(always)]
fn cut(k: &Kernel, place: usize, sum: &Integers, next: &mut Integers) -> Vectors<3> {
    const POSITIVE: i64 = 1 << 62;
    let avx2 = k.simd.avx2;
    let from = CENTRES[place] / 1.5;
    let mut rest = [cast([0.0f64; 4]); 3];
    for n in 0..3 {
        let sum = avx2._mm256_add_epi64(sum[n], all(POSITIVE + (1 << (BITS - 1))));
        let up = avx2._mm256_srli_epi64::<BITS>(sum);
        let up = avx2._mm256_sub_epi64(up, all(POSITIVE >> BITS));
        next[n] = avx2._mm256_add_epi64(next[n], up);
        let bits = avx2._mm256_and_si256(sum, all((1 << BITS) - 1));
        let bits = avx2._mm256_or_si256(bits, all(from.to_bits() as i64));
        rest[n] = k.simd.avx._mm256_sub_pd(cast(bits), cast([1.25 * from; 4]));
    }
    rest
}

/// The sum of all left[i] right[i] / 2^255 modulo p, with settled limbs. See
/// `simd_field::product_by_columns` for the digits of the quotient.
///
/// The sum of twelve products of numbers up to p / 2 is at most 1.8 p, and the highest limb holds
/// 2.6 p.
#[inline(always)]
fn sum_of_products(k: &Kernel, left: &[Packed<3>], right: &[Packed<3>]) -> Packed<3> {
    const LAST: usize = LIMBS - 1;
    let (mut digits, mut result) = (zero::<3, __m256d>(), zero::<3, __m256d>());
    let mut carried = [all(0); 3];
    for place in 0..2 * LIMBS - 1 {
        let mut column = Column::new(place);
        for limb in place.saturating_sub(LAST)..LIMBS.min(place + 1) {
            for (x, y) in left.iter().zip(right) {
                column.add(k, &x[limb], &y[place - limb]);
            }
        }
        for digit in place.saturating_sub(LIMBS)..place.min(LAST) {
            column.add(k, &digits[digit], &[k.multiple[place - 1 - digit]; 3]);
        }
        if place > LAST {
            column.add(k, &digits[LAST], &[k.modulus[place - LAST]; 3]);
        }
        let [mut sum, mut next] = column.sums(k, &carried);
        if place == LAST {
            let lowest = cut(k, place, &sum, &mut [all(0); 3]);
            for n in 0..3 {
                let centre = column.above;
                let high = k
                    .simd
                    .fma
                    ._mm256_fmadd_pd(lowest[n], k.minus_inverse, centre);
                let rest = k.simd.avx._mm256_sub_pd(centre, high);
                digits[LAST][n] = k.simd.fma._mm256_fmadd_pd(lowest[n], k.minus_inverse, rest);
            }
            column.add(k, &digits[LAST], &[k.modulus[0]; 3]);
            [sum, next] = column.sums(k, &carried);
        }
        let rest = cut(k, place, &sum, &mut next);
        if place < LAST {
            digits[place] = rest;
        } else if place > LAST {
            result[place - LIMBS] = rest;
        }
        carried = next;
    }
    let centre = CENTRES[2 * LIMBS - 1];
    for n in 0..3 {
        let top = k
            .simd
            .avx2
            ._mm256_add_epi64(carried[n], all(centre.to_bits() as i64));
        result[LAST][n] = k.simd.avx._mm256_sub_pd(cast(top), cast([centre; 4]));
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::zk::scalars::tests::stream;
    use crate::zk::simd_field::tests::drawn;
    use ark_ff::{CyclotomicMultSubgroup, Field, UniformRand};

    /// With the largest limbs that there are, and with those of any element.
    #[test]
    fn agrees_with_arkworks() {
        let Some(k) = Kernel::detect() else { return };
        let mut stream = stream();
        for round in 0..4_000 {
            let [x, mut line] = from_fn(|_| {
                if round % 2 == 0 {
                    return Element::from(&Fq12::rand(&mut stream));
                }
                let mut element = Element([[[0.0; 2]; TERMS]; LIMBS]);
                for place in 0..2 * TERMS {
                    for (limb, value) in drawn(&mut stream, 50).all().into_iter().enumerate() {
                        element.0[limb][place / 2][place % 2] = value;
                    }
                }
                element
            });
            let (ours, theirs) = (x, Fq12::from(&x));
            let check = |ours: &Element, theirs: Fq12| assert_eq!(Fq12::from(ours), theirs);
            check(&Element::from(&theirs), theirs);
            check(&ours.times(&line, &k), theirs * Fq12::from(&line));
            check(&ours.times(&ours, &k), theirs.square());
            check(&ours.cyclotomic_square(&k), theirs.cyclotomic_square());
            let mut conjugate = theirs;
            check(&ours.conjugate(), *conjugate.conjugate_in_place());
            for limb in &mut line.0 {
                [limb[2], limb[4], limb[5]] = [[0.0; 2]; 3];
            }
            check(&ours.times_line(&line, &k), theirs * Fq12::from(&line));
        }
    }
}
