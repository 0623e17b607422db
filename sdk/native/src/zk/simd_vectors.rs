//! The few vector instructions that the field arithmetic needs, for AVX2 and for AVX-512.

// each index is below a constant length, once loops are unrolled
#![allow(clippy::indexing_slicing, clippy::needless_range_loop)]

#[cfg(feature = "avx512")]
use std::arch::x86_64::__m512d;
use std::arch::x86_64::{__m256d, _MM_HINT_T1};

use pulp::bytemuck::Pod;
use pulp::x86::V3;
#[cfg(feature = "avx512")]
use pulp::x86::V4;
use pulp::{NullaryFnOnce, cast};

const CACHE_LINE: usize = 64;

/// Vectors of doubles. A value of this type is proof that the processor has the instructions.
pub trait Instructions: Copy + Send + Sync {
    /// `WIDTH` doubles, each in its own lane.
    type Vector: Pod + Send + Sync;
    /// How many lanes a vector has.
    const WIDTH: usize;

    /// None where the processor lacks the instructions.
    fn detect() -> Option<Self>;
    /// Runs `work`, compiled for these instructions. Only what is inlined into it gains from them.
    fn run<F: NullaryFnOnce>(self, work: F) -> F::Output;
    /// The vector that has `value(lane)` in each lane.
    fn vector(value: impl Fn(usize) -> f64) -> Self::Vector;
    /// The value in one lane.
    fn lane(vector: Self::Vector, lane: usize) -> f64;
    /// a + b.
    fn add(self, a: Self::Vector, b: Self::Vector) -> Self::Vector;
    /// a - b.
    fn subtract(self, a: Self::Vector, b: Self::Vector) -> Self::Vector;
    /// a b.
    fn multiply(self, a: Self::Vector, b: Self::Vector) -> Self::Vector;
    /// a b + c, rounded once.
    fn fused(self, a: Self::Vector, b: Self::Vector, c: Self::Vector) -> Self::Vector;
    /// Transposes one row of four numbers for each lane into four vectors.
    fn columns(self, row: impl Fn(usize) -> [f64; 4]) -> [Self::Vector; 4];
    /// The reverse of `columns`: hands out each lane's row.
    fn rows(self, columns: [Self::Vector; 4], put: impl FnMut(usize, [f64; 4]));
    /// Prefetches a value into the second-level cache.
    fn prefetch<T>(self, value: &T);
}

/// Transposes four rows of four numbers.
#[inline(always)]
fn transposed(simd: V3, [a, b, c, d]: [__m256d; 4]) -> [__m256d; 4] {
    let avx = simd.avx;
    let (even, odd) = (avx._mm256_unpacklo_pd(a, b), avx._mm256_unpackhi_pd(a, b));
    let (even2, odd2) = (avx._mm256_unpacklo_pd(c, d), avx._mm256_unpackhi_pd(c, d));
    [
        avx._mm256_permute2f128_pd::<0x20>(even, even2),
        avx._mm256_permute2f128_pd::<0x20>(odd, odd2),
        avx._mm256_permute2f128_pd::<0x31>(even, even2),
        avx._mm256_permute2f128_pd::<0x31>(odd, odd2),
    ]
}

/// AVX2 and FMA.
impl Instructions for V3 {
    type Vector = __m256d;
    const WIDTH: usize = 4;

    fn detect() -> Option<Self> {
        Self::try_new()
    }

    #[inline(always)]
    fn run<F: NullaryFnOnce>(self, work: F) -> F::Output {
        self.vectorize(work)
    }

    #[inline(always)]
    fn vector(value: impl Fn(usize) -> f64) -> __m256d {
        cast([value(0), value(1), value(2), value(3)])
    }

    #[inline(always)]
    fn lane(vector: __m256d, lane: usize) -> f64 {
        cast::<_, [f64; 4]>(vector)[lane]
    }

    #[inline(always)]
    fn add(self, a: __m256d, b: __m256d) -> __m256d {
        self.avx._mm256_add_pd(a, b)
    }

    #[inline(always)]
    fn subtract(self, a: __m256d, b: __m256d) -> __m256d {
        self.avx._mm256_sub_pd(a, b)
    }

    #[inline(always)]
    fn multiply(self, a: __m256d, b: __m256d) -> __m256d {
        self.avx._mm256_mul_pd(a, b)
    }

    #[inline(always)]
    fn fused(self, a: __m256d, b: __m256d, c: __m256d) -> __m256d {
        self.fma._mm256_fmadd_pd(a, b, c)
    }

    #[inline(always)]
    fn columns(self, row: impl Fn(usize) -> [f64; 4]) -> [__m256d; 4] {
        transposed(self, cast([row(0), row(1), row(2), row(3)]))
    }

    #[inline(always)]
    fn rows(self, columns: [__m256d; 4], mut put: impl FnMut(usize, [f64; 4])) {
        let rows = transposed(self, columns);
        for lane in 0..4 {
            put(lane, cast(rows[lane]));
        }
    }

    #[inline(always)]
    fn prefetch<T>(self, value: &T) {
        let start = std::ptr::from_ref(value).cast::<i8>();
        for line in (0..size_of::<T>()).step_by(CACHE_LINE) {
            self.sse
                ._mm_prefetch::<_MM_HINT_T1>(start.wrapping_add(line));
        }
    }
}

/// As `transposed`, in the lower and in the upper halves of the vectors at once.
#[cfg(feature = "avx512")]
#[inline(always)]
fn halves_transposed(simd: V4, [a, b, c, d]: [__m512d; 4]) -> [__m512d; 4] {
    let avx = simd.avx512f;
    let (even, odd) = (avx._mm512_unpacklo_pd(a, b), avx._mm512_unpackhi_pd(a, b));
    let (even2, odd2) = (avx._mm512_unpacklo_pd(c, d), avx._mm512_unpackhi_pd(c, d));
    let first = cast([0i64, 1, 8, 9, 4, 5, 12, 13]);
    let second = cast([2i64, 3, 10, 11, 6, 7, 14, 15]);
    [
        avx._mm512_permutex2var_pd(even, first, even2),
        avx._mm512_permutex2var_pd(odd, first, odd2),
        avx._mm512_permutex2var_pd(even, second, even2),
        avx._mm512_permutex2var_pd(odd, second, odd2),
    ]
}

/// AVX-512.
#[cfg(feature = "avx512")]
impl Instructions for V4 {
    type Vector = __m512d;
    const WIDTH: usize = 8;

    fn detect() -> Option<Self> {
        Self::try_new()
    }

    #[inline(always)]
    fn run<F: NullaryFnOnce>(self, work: F) -> F::Output {
        self.vectorize(work)
    }

    #[inline(always)]
    fn vector(value: impl Fn(usize) -> f64) -> __m512d {
        let lower = [value(0), value(1), value(2), value(3)];
        cast([lower, [value(4), value(5), value(6), value(7)]])
    }

    #[inline(always)]
    fn lane(vector: __m512d, lane: usize) -> f64 {
        cast::<_, [f64; 8]>(vector)[lane]
    }

    #[inline(always)]
    fn add(self, a: __m512d, b: __m512d) -> __m512d {
        self.avx512f._mm512_add_pd(a, b)
    }

    #[inline(always)]
    fn subtract(self, a: __m512d, b: __m512d) -> __m512d {
        self.avx512f._mm512_sub_pd(a, b)
    }

    #[inline(always)]
    fn multiply(self, a: __m512d, b: __m512d) -> __m512d {
        self.avx512f._mm512_mul_pd(a, b)
    }

    #[inline(always)]
    fn fused(self, a: __m512d, b: __m512d, c: __m512d) -> __m512d {
        self.avx512f._mm512_fmadd_pd(a, b, c)
    }

    #[inline(always)]
    fn columns(self, row: impl Fn(usize) -> [f64; 4]) -> [__m512d; 4] {
        let avx = self.avx512f;
        let mut rows = [avx._mm512_setzero_pd(); 4];
        for lane in 0..4 {
            let lower = avx._mm512_castpd256_pd512(cast(row(lane)));
            rows[lane] = avx._mm512_insertf64x4::<1>(lower, cast(row(lane + 4)));
        }
        halves_transposed(self, rows)
    }

    #[inline(always)]
    fn rows(self, columns: [__m512d; 4], mut put: impl FnMut(usize, [f64; 4])) {
        let rows: [[[f64; 4]; 2]; 4] = cast(halves_transposed(self, columns));
        for lane in 0..8 {
            put(lane, rows[lane % 4][lane / 4]);
        }
    }

    #[inline(always)]
    fn prefetch<T>(self, value: &T) {
        (*self).prefetch(value);
    }
}
