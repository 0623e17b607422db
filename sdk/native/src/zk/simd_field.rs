//! Elements of BN254's two prime fields, and of the extension for G2, many at a time in vectors.
//!
//! x stands as x 2^255 mod p (Montgomery's form), in five limbs of 51 bits with signs, near zero.
//! Each limb is a double and keeps its place as its exponent: limb i is a multiple of 2^(51 i -
//! 255), and the five doubles add up to x 2^255 / 2^255. So no step of the arithmetic shifts
//! anything.
//!
//! One fused multiply-add rounds a product to whole units of the next column, a second one gives
//! what the rounding left out (Emmart, Zheng and Weems, ARITH 2018). Every sum is exact. For that,
//! the factors of a product are at most 1.05 p and their limbs are settled: a settled limb is at
//! most half a unit of the next limb, or 2^50 of its own units. The product is at most 1.05 p
//! again. `simd_modulus.rs` proves this for both moduli. It all needs rounding to nearest.

// each index is a constant, or below a constant length, once loops are unrolled; plain loops over
// vectors become the shortest code
#![allow(clippy::indexing_slicing, clippy::needless_range_loop)]

use std::array::from_fn;
use std::hint::black_box;

use ark_bn254::{Fq, Fq2};
use ark_ff::{AdditiveGroup, BigInt, BigInteger, Fp256, MontBackend, MontConfig, PrimeField};
use pulp::NullaryFnOnce;
use pulp::bytemuck::Zeroable;
use pulp::x86::V3;

use super::inverse::Invertible;
use super::simd_modulus::{BASE_FIELD, Modulus};
pub use super::simd_modulus::{BITS, LIMBS};
use super::simd_vectors::Instructions;

/// Lanes of the widest `Elements`: three vectors of AVX-512.
pub const MOST_LANES: usize = 3 * 8;
/// An element's lowest limb is a multiple of 2^-UNIT.
pub const UNIT: i32 = BITS * LIMBS as i32;

/// One element in memory: its highest limb lies by itself, as the others fill a vector.
#[derive(Clone, Copy, Default)]
pub struct Limbs {
    low: [f64; LIMBS - 1],
    top: f64,
}

impl Limbs {
    /// From the lowest to the highest.
    pub fn new([a, b, c, d, top]: [f64; LIMBS]) -> Self {
        let low = [a, b, c, d];
        Self { low, top }
    }

    /// From the lowest to the highest.
    pub fn all(&self) -> [f64; LIMBS] {
        let [a, b, c, d] = self.low;
        [a, b, c, d, self.top]
    }
}

/// N vectors that are worked on together: while one waits for a result, the processor goes on with
/// the others.
pub type Vectors<const N: usize, I = V3> = [<I as Instructions>::Vector; N];
/// One element for each lane of N vectors, limb by limb.
pub type Packed<const N: usize, I = V3> = [Vectors<N, I>; LIMBS];

/// 2 to this exponent.
pub const fn power_of_two(exponent: i32) -> f64 {
    f64::from_bits(((1023 + exponent) as u64) << 52)
}

/// 1.5 times 2^52 units of the next column. Adding this to a number below 2^51 of these units
/// rounds the number to whole units. The value is a little higher, so that four products of limbs
/// never take the sum below a power of two, where the rounding would be finer.
const fn centre(column: i32) -> f64 {
    (1.5 + power_of_two(-20)) * power_of_two(2 * BITS + 1 + BITS * column - 2 * UNIT)
}

/// Whether this thread rounds as Rust assumes. A library in the process may have set another mode.
pub fn rounds_to_nearest() -> bool {
    let whole = black_box(power_of_two(52));
    whole + black_box(0.75) > whole && whole + black_box(0.25) == whole
}

/// The constants of the arithmetic. A kernel exists only where the processor has the instructions.
pub struct Kernel<I: Instructions = V3> {
    /// Proof that the instructions are there.
    pub simd: I,
    /// The centre of each column of a product; an element's limbs are columns 5 to 9.
    centres: [I::Vector; 9],
    pub modulus: [I::Vector; LIMBS],
    /// The modulus' `multiple`, negated and one limb up.
    pub multiple: [I::Vector; LIMBS],
    pub minus_inverse: I::Vector,
    /// An element's highest limb times this is the element divided by p, in units of the lowest
    /// limb.
    per_modulus: I::Vector,
    /// Adding this rounds the product with `per_modulus` to a whole number.
    whole: I::Vector,
}

impl<I: Instructions> Kernel<I> {
    /// The kernel of the base field. None as for `over`.
    pub fn detect() -> Option<Self> {
        Self::over(&BASE_FIELD)
    }

    /// None where the processor lacks the instructions, or this thread rounds in another way.
    pub fn over(field: &Modulus) -> Option<Self> {
        #[cfg(test)]
        if I::WIDTH > tests::WIDEST_VECTOR.get() {
            return None;
        }
        let simd = I::detect().filter(|_| rounds_to_nearest())?;
        // hidden from the compiler, which would make each vector anew wherever it is used
        let vector = |value: f64| black_box(I::vector(|_| value));
        let limbs = |limbs: [i64; LIMBS], lowest: i32| -> [I::Vector; LIMBS] {
            from_fn(|i| vector(limbs[i] as f64 * power_of_two(BITS * (i as i32 + lowest))))
        };
        Some(Self {
            simd,
            centres: from_fn(|column| vector(centre(column as i32))),
            modulus: limbs(field.limbs, 0),
            multiple: limbs(field.multiple.map(|limb| -limb), 1),
            minus_inverse: vector(-field.inverse as f64),
            per_modulus: vector(power_of_two(BITS - UNIT) / field.limbs[4] as f64),
            whole: vector(1.5 * power_of_two(52 - UNIT)),
        })
    }

    #[inline(always)]
    fn plus<const N: usize>(&self, mut a: Vectors<N, I>, b: Vectors<N, I>) -> Vectors<N, I> {
        for n in 0..N {
            a[n] = self.simd.add(a[n], b[n]);
        }
        a
    }

    #[inline(always)]
    fn less<const N: usize>(&self, mut a: Vectors<N, I>, b: Vectors<N, I>) -> Vectors<N, I> {
        for n in 0..N {
            a[n] = self.simd.subtract(a[n], b[n]);
        }
        a
    }

    /// a b + c, rounded once.
    #[inline(always)]
    fn fused<const N: usize>(
        &self,
        a: Vectors<N, I>,
        b: Vectors<N, I>,
        mut c: Vectors<N, I>,
    ) -> Vectors<N, I> {
        for n in 0..N {
            c[n] = self.simd.fused(a[n], b[n], c[n]);
        }
        c
    }

    /// Column `place` of a product, which begins with the carry of the column before.
    #[inline(always)]
    fn column<const N: usize>(&self, place: usize, units: Vectors<N, I>) -> Column<'_, N, I> {
        let centre = [self.centres[place]; N];
        Column {
            kernel: self,
            centre,
            high: centre,
            low: units,
        }
    }
}

/// The sum of products at one place, in two parts.
struct Column<'a, const N: usize, I: Instructions> {
    kernel: &'a Kernel<I>,
    centre: Vectors<N, I>,
    /// The centre and whole units of the next column; at most 2^51 of them, which is four products.
    high: Vectors<N, I>,
    /// The rest: at most 2^53, which is what eight products leave.
    low: Vectors<N, I>,
}

impl<const N: usize, I: Instructions> Column<'_, N, I> {
    #[inline(always)]
    fn add(&mut self, a: Vectors<N, I>, b: Vectors<N, I>) {
        let k = self.kernel;
        let high = k.fused(a, b, self.high);
        self.low = k.plus(self.low, k.fused(a, b, k.less(self.high, high)));
        self.high = high;
    }

    /// Leaves at most half a unit of the next column in `low`, and hands up the rest.
    #[inline(always)]
    fn carry(&mut self) -> Vectors<N, I> {
        let k = self.kernel;
        let high = k.plus(self.high, self.low);
        self.low = k.less(self.low, k.less(high, self.high));
        self.high = self.centre;
        k.less(high, self.centre)
    }
}

/// x y / 2^255 modulo p; of x with itself when `SQUARE`. Not inlined, as it is long and called from
/// many places.
#[inline(never)]
pub fn multiply<const N: usize, const SQUARE: bool, I: Instructions>(
    k: &Kernel<I>,
    x: &Packed<N, I>,
    y: &Packed<N, I>,
    to: &mut Packed<N, I>,
) {
    k.simd.run(Product::<N, SQUARE, I>(k, x, y, to));
}

struct Product<'a, const N: usize, const SQUARE: bool, I: Instructions>(
    &'a Kernel<I>,
    &'a Packed<N, I>,
    &'a Packed<N, I>,
    &'a mut Packed<N, I>,
);

impl<const N: usize, const SQUARE: bool, I: Instructions> NullaryFnOnce
    for Product<'_, N, SQUARE, I>
{
    type Output = ();

    #[inline(always)]
    fn call(self) {
        let Self(k, x, y, to) = self;
        product_by_columns::<N, SQUARE, I>(k, x, y, to);
    }
}

/// The product, column by column. In a square, products of two different limbs are taken once and
/// doubled.
///
/// Columns 0 to 3 are cleared by multiples of 1 + 2^51 `multiple`, for which the quotient's digit is
/// the column itself; column 4 by a multiple of p, as the result would be too large otherwise. A
/// column with more products than it can hold is carried twice.
#[inline(always)]
fn product_by_columns<const N: usize, const SQUARE: bool, I: Instructions>(
    k: &Kernel<I>,
    x: &Packed<N, I>,
    y: &Packed<N, I>,
    to: &mut Packed<N, I>,
) {
    macro_rules! limbs { ($column:ident: $($i:literal $j:literal),+) => { $(
        if !SQUARE {
            $column.add(x[$i], y[$j]);
        } else if $i < $j {
            $column.add(k.plus(x[$i], x[$i]), x[$j]);
        } else if $i == $j {
            $column.add(x[$i], x[$j]);
        }
    )+ } }
    macro_rules! quotient { ($column:ident: $($digit:ident $limb:literal),+) => {
        $( $column.add($digit, [k.multiple[$limb]; N]); )+
    } }
    let mut c = k.column(0, [I::vector(|_| -0.0); N]);
    limbs!(c: 0 0);
    let up = c.carry();
    let q0 = c.low;
    let mut c = k.column(1, up);
    limbs!(c: 0 1, 1 0);
    quotient!(c: q0 0);
    let up = c.carry();
    let q1 = c.low;
    let mut c = k.column(2, up);
    limbs!(c: 0 2, 1 1, 2 0);
    quotient!(c: q0 1, q1 0);
    let up = c.carry();
    let q2 = c.low;
    let mut c = k.column(3, up);
    limbs!(c: 0 3, 1 2, 2 1, 3 0);
    let up = c.carry();
    quotient!(c: q0 2, q1 1, q2 0);
    let up = k.plus(up, c.carry());
    let q3 = c.low;
    let mut c = k.column(4, up);
    limbs!(c: 1 3, 2 2, 3 1);
    let up = c.carry();
    limbs!(c: 0 4, 4 0);
    quotient!(c: q0 3, q1 2, q2 1, q3 0);
    let up = k.plus(up, c.carry());
    let inverse = [k.minus_inverse; N];
    let rounded = k.fused(c.low, inverse, c.centre);
    let q4 = k.fused(c.low, inverse, k.less(c.centre, rounded));
    c.add(q4, [k.modulus[0]; N]);
    let up = k.plus(up, c.carry()); // nothing is left
    let mut c = k.column(5, up);
    limbs!(c: 1 4, 2 3, 3 2, 4 1);
    let up = c.carry();
    quotient!(c: q0 4, q1 3, q2 2, q3 1);
    c.add(q4, [k.modulus[1]; N]);
    let up = k.plus(up, c.carry());
    to[0] = c.low;
    let mut c = k.column(6, up);
    limbs!(c: 2 4, 3 3, 4 2);
    let up = c.carry();
    quotient!(c: q1 4, q2 3, q3 2);
    c.add(q4, [k.modulus[2]; N]);
    let up = k.plus(up, c.carry());
    to[1] = c.low;
    let mut c = k.column(7, up);
    limbs!(c: 3 4, 4 3);
    quotient!(c: q2 4, q3 3);
    c.add(q4, [k.modulus[3]; N]);
    let up = c.carry();
    to[2] = c.low;
    let mut c = k.column(8, up);
    limbs!(c: 4 4);
    quotient!(c: q3 4);
    c.add(q4, [k.modulus[4]; N]);
    to[4] = c.carry();
    to[3] = c.low;
}

/// x - y, limb by limb.
#[inline(always)]
pub fn difference<const N: usize, I: Instructions>(
    k: &Kernel<I>,
    x: &Packed<N, I>,
    y: &Packed<N, I>,
) -> Packed<N, I> {
    let mut less = *x;
    for i in 0..LIMBS {
        less[i] = k.less(x[i], y[i]);
    }
    less
}

/// x + y, limb by limb.
#[inline(always)]
pub fn sum<const N: usize, I: Instructions>(
    k: &Kernel<I>,
    x: &Packed<N, I>,
    y: &Packed<N, I>,
) -> Packed<N, I> {
    let mut sum = *x;
    for i in 0..LIMBS {
        sum[i] = k.plus(x[i], y[i]);
    }
    sum
}

/// The same number with settled limbs.
#[inline(always)]
fn settled<const N: usize, I: Instructions>(k: &Kernel<I>, mut x: Packed<N, I>) -> Packed<N, I> {
    for i in 0..LIMBS - 1 {
        let centre = [k.centres[LIMBS + i]; N];
        let up = k.less(k.plus(x[i], centre), centre);
        x[i] = k.less(x[i], up);
        x[i + 1] = k.plus(x[i + 1], up);
    }
    x
}

/// The same element, at most p / 2 and settled.
#[inline(always)]
pub fn reduced<const N: usize, I: Instructions>(
    k: &Kernel<I>,
    mut x: Packed<N, I>,
) -> Packed<N, I> {
    let whole = [k.whole; N];
    let times = k.less(whole, k.fused(x[4], [k.per_modulus; N], whole));
    for i in 0..LIMBS {
        x[i] = k.fused(times, [k.modulus[i]; N], x[i]);
    }
    settled(k, x)
}

/// The limbs of a number below 2^254.
fn limbs_of(number: &BigInt<4>) -> Limbs {
    let [a, b, c, d] = number.0;
    let mask = (1 << BITS) - 1;
    let digits = [
        a & mask,
        (a >> 51 | b << 13) & mask,
        (b >> 38 | c << 26) & mask,
        (c >> 25 | d << 39) & mask,
        d >> 12,
    ];
    let mut carry = 0;
    Limbs::new(from_fn(|i| {
        let digit = digits[i] as i64 + carry;
        carry = i64::from(i + 1 < LIMBS && digit >= 1 << (BITS - 1));
        (digit - (carry << BITS)) as f64 * power_of_two(BITS * i as i32 - UNIT)
    }))
}

/// An element of a prime field in arkworks' form, which is x 2^256.
type Prime<C> = Fp256<MontBackend<C, 4>>;

/// The limbs of an element, at most p / 2.
#[inline(always)]
pub fn limbs_for<C: MontConfig<4>>(element: &Prime<C>) -> Limbs {
    // x 2^255 is half of arkworks' number, or half of its distance to p where that is even
    let (number, mut distance) = (element.0, C::MODULUS);
    distance.sub_with_borrow(&number);
    let odd = usize::from(number.is_odd());
    let mut half = [number, distance][odd];
    half.div2();
    Limbs::new(limbs_of(&half).all().map(|limb| limb * [1.0, -1.0][odd]))
}

/// The element that these limbs stand for. Their number is at most 1.05 p.
pub fn element_of<C: MontConfig<4>>(limbs: &Limbs, field: &Modulus) -> Prime<C> {
    let mut carry = 0;
    let limbs = limbs.all();
    let [a, b, c, d, e]: [u64; LIMBS] = from_fn(|i| {
        let limb = (limbs[i] * power_of_two(UNIT - BITS * i as i32)) as i64;
        let sum = limb + 2 * field.limbs[i] + carry;
        carry = sum >> BITS;
        (if i + 1 < LIMBS {
            sum - (carry << BITS)
        } else {
            sum
        }) as u64
    });
    let mut number = BigInt([
        a | b << 51,
        b >> 13 | c << 38,
        c >> 26 | d << 25,
        d >> 39 | e << 12,
    ]);
    while number >= Prime::<C>::MODULUS {
        number.sub_with_borrow(&C::MODULUS);
    }
    Prime::new_unchecked(number).double()
}

/// A field whose elements can be worked on in vectors.
pub trait Vectorized: Invertible {
    /// One element in memory.
    type Stored: Copy + Default + Send + Sync;
    /// Many elements in vectors.
    type Many<I: Instructions>: Elements<I, Field = Self>;

    /// The element as it stands in memory, at most p / 2.
    fn stored(&self) -> Self::Stored;
    /// The element in arkworks' form.
    fn from_stored(one: &Self::Stored) -> Self;
    /// The element's negative.
    fn opposite(one: &Self::Stored) -> Self::Stored;
}

/// One element of a field in memory.
pub type Stored<F> = <F as Vectorized>::Stored;

impl Vectorized for Fq {
    type Stored = Limbs;
    type Many<I: Instructions> = Base<I>;

    fn stored(&self) -> Limbs {
        limbs_for(self)
    }

    fn from_stored(one: &Limbs) -> Fq {
        element_of(one, &BASE_FIELD)
    }

    fn opposite(one: &Limbs) -> Limbs {
        Limbs::new(one.all().map(|limb| -limb))
    }
}

impl Vectorized for Fq2 {
    type Stored = [Limbs; 2];
    type Many<I: Instructions> = Extension<I>;

    fn stored(&self) -> [Limbs; 2] {
        [self.c0.stored(), self.c1.stored()]
    }

    fn from_stored(one: &[Limbs; 2]) -> Fq2 {
        Fq2::new(Fq::from_stored(&one[0]), Fq::from_stored(&one[1]))
    }

    fn opposite(one: &[Limbs; 2]) -> [Limbs; 2] {
        one.map(|part| Fq::opposite(&part))
    }
}

/// Elements of one field, `LANES` at a time.
pub trait Elements<I: Instructions>: Copy {
    /// One element in arkworks' form.
    type Field: Vectorized;
    /// How many elements there are.
    const LANES: usize;

    /// Zeros.
    fn zero() -> Self;
    /// Reads one element for each lane.
    fn read<'a>(k: &Kernel<I>, one: impl Fn(usize) -> &'a Stored<Self::Field>) -> Self
    where
        Stored<Self::Field>: 'a;
    /// Hands out each lane's element.
    fn write(&self, k: &Kernel<I>, put: impl FnMut(usize, Stored<Self::Field>));
    /// Each element times the sign of its lane, 1 or -1.
    fn signed(&self, k: &Kernel<I>, sign: impl Fn(usize) -> f64) -> Self;
    /// Puts the product, lane by lane, in place of `to`.
    fn times(&self, other: &Self, k: &Kernel<I>, to: &mut Self);
    /// Puts the product with itself in place of `to`.
    fn square(&self, k: &Kernel<I>, to: &mut Self);
    /// Puts the product with elements of the base field in place of `to`.
    fn times_base(&self, other: &Base<I>, k: &Kernel<I>, to: &mut Self);
    /// Expands the fraction `self / denominator` so that its denominator is in the base field, where
    /// inverses are cheaper. Puts the new denominator in place of `to`; it is zero only if the old
    /// one is.
    fn expand(&mut self, denominator: &Self, k: &Kernel<I>, to: &mut Base<I>);
    /// The sum, which must not be a factor of a product.
    fn plus(&self, other: &Self, k: &Kernel<I>) -> Self;
    /// The difference, which may be a factor of a product if both elements are reduced.
    fn minus(&self, other: &Self, k: &Kernel<I>) -> Self;
    /// The difference, reduced: at most p / 2.
    fn minus_reduced(&self, other: &Self, k: &Kernel<I>) -> Self;
}

/// Zeros in every lane.
#[inline(always)]
pub fn zero<const N: usize, V: Zeroable + Copy>() -> [[V; N]; LIMBS] {
    [[V::zeroed(); N]; LIMBS]
}

/// Reads one element for each lane of N vectors.
#[inline(always)]
pub fn read<'a, const N: usize, I: Instructions>(
    k: &Kernel<I>,
    one: impl Fn(usize) -> &'a Limbs,
) -> Packed<N, I> {
    let mut packed = zero();
    for n in 0..N {
        let low = k.simd.columns(
            #[inline(always)]
            |lane| one(I::WIDTH * n + lane).low,
        );
        for limb in 0..4 {
            packed[limb][n] = low[limb];
        }
        packed[4][n] = I::vector(
            #[inline(always)]
            |lane| one(I::WIDTH * n + lane).top,
        );
    }
    packed
}

/// Hands out each lane's element.
#[inline(always)]
pub fn write<const N: usize, I: Instructions>(
    k: &Kernel<I>,
    packed: &Packed<N, I>,
    mut put: impl FnMut(usize, Limbs),
) {
    for n in 0..N {
        k.simd.rows(
            [packed[0][n], packed[1][n], packed[2][n], packed[3][n]],
            #[inline(always)]
            |lane, low| {
                let top = I::lane(packed[4][n], lane);
                put(I::WIDTH * n + lane, Limbs { low, top });
            },
        );
    }
}

#[inline(always)]
fn signed<const N: usize, I: Instructions>(
    k: &Kernel<I>,
    x: &Packed<N, I>,
    sign: impl Fn(usize) -> f64,
) -> Packed<N, I> {
    let mut signed = *x;
    for n in 0..N {
        let signs = I::vector(
            #[inline(always)]
            |lane| sign(I::WIDTH * n + lane),
        );
        for limb in &mut signed {
            limb[n] = k.simd.multiply(limb[n], signs);
        }
    }
    signed
}

/// Three vectors of elements of the base field.
#[derive(Clone, Copy)]
pub struct Base<I: Instructions>(Packed<3, I>);

impl<I: Instructions> Elements<I> for Base<I> {
    type Field = Fq;
    const LANES: usize = 3 * I::WIDTH;

    #[inline(always)]
    fn zero() -> Self {
        Self(zero())
    }

    #[inline(always)]
    fn read<'a>(k: &Kernel<I>, one: impl Fn(usize) -> &'a Limbs) -> Self {
        Self(read(k, one))
    }

    #[inline(always)]
    fn write(&self, k: &Kernel<I>, put: impl FnMut(usize, Limbs)) {
        write(k, &self.0, put);
    }

    #[inline(always)]
    fn signed(&self, k: &Kernel<I>, sign: impl Fn(usize) -> f64) -> Self {
        Self(signed(k, &self.0, sign))
    }

    #[inline(always)]
    fn times(&self, other: &Self, k: &Kernel<I>, to: &mut Self) {
        multiply::<3, false, I>(k, &self.0, &other.0, &mut to.0);
    }

    #[inline(always)]
    fn square(&self, k: &Kernel<I>, to: &mut Self) {
        multiply::<3, true, I>(k, &self.0, &self.0, &mut to.0);
    }

    #[inline(always)]
    fn times_base(&self, other: &Self, k: &Kernel<I>, to: &mut Self) {
        self.times(other, k, to);
    }

    #[inline(always)]
    fn expand(&mut self, denominator: &Self, _: &Kernel<I>, to: &mut Self) {
        *to = *denominator;
    }

    #[inline(always)]
    fn plus(&self, other: &Self, k: &Kernel<I>) -> Self {
        Self(sum(k, &self.0, &other.0))
    }

    #[inline(always)]
    fn minus(&self, other: &Self, k: &Kernel<I>) -> Self {
        Self(settled(k, difference(k, &self.0, &other.0)))
    }

    #[inline(always)]
    fn minus_reduced(&self, other: &Self, k: &Kernel<I>) -> Self {
        Self(reduced(k, difference(k, &self.0, &other.0)))
    }
}

/// Three vectors of elements of the extension by i with i^2 = -1: real parts, then imaginary parts.
#[derive(Clone, Copy)]
pub struct Extension<I: Instructions>([Packed<3, I>; 2]);

impl<I: Instructions> Elements<I> for Extension<I> {
    type Field = Fq2;
    const LANES: usize = Base::<I>::LANES;

    #[inline(always)]
    fn zero() -> Self {
        Self([zero(); 2])
    }

    #[inline(always)]
    fn read<'a>(k: &Kernel<I>, one: impl Fn(usize) -> &'a [Limbs; 2]) -> Self {
        let real = read(
            k,
            #[inline(always)]
            |lane| &one(lane)[0],
        );
        let other = read(
            k,
            #[inline(always)]
            |lane| &one(lane)[1],
        );
        Self([real, other])
    }

    #[inline(always)]
    fn write(&self, k: &Kernel<I>, mut put: impl FnMut(usize, [Limbs; 2])) {
        let mut real = [Limbs::default(); MOST_LANES];
        write(
            k,
            &self.0[0],
            #[inline(always)]
            |lane, one| real[lane] = one,
        );
        write(
            k,
            &self.0[1],
            #[inline(always)]
            |lane, one| put(lane, [real[lane], one]),
        );
    }

    #[inline(always)]
    fn signed(&self, k: &Kernel<I>, sign: impl Fn(usize) -> f64) -> Self {
        Self([signed(k, &self.0[0], &sign), signed(k, &self.0[1], &sign)])
    }

    /// Karatsuba's method: three products instead of four.
    #[inline(always)]
    fn times(&self, other: &Self, k: &Kernel<I>, to: &mut Self) {
        let ([a, b], [c, d]) = (&self.0, &other.0);
        let (ab, cd) = (reduced(k, sum(k, a, b)), reduced(k, sum(k, c, d)));
        let [mut ac, mut bd] = [zero(); 2];
        let [real, imaginary] = &mut to.0;
        multiply::<3, false, I>(k, a, c, &mut ac);
        multiply::<3, false, I>(k, b, d, &mut bd);
        multiply::<3, false, I>(k, &ab, &cd, imaginary);
        *real = reduced(k, difference(k, &ac, &bd));
        *imaginary = reduced(k, difference(k, imaginary, &sum(k, &ac, &bd)));
    }

    /// (a + b) (a - b) and 2 a b.
    #[inline(always)]
    fn square(&self, k: &Kernel<I>, to: &mut Self) {
        let ([a, b], [real, imaginary]) = (&self.0, &mut to.0);
        let (plus, minus) = (reduced(k, sum(k, a, b)), reduced(k, difference(k, a, b)));
        multiply::<3, false, I>(k, &plus, &minus, real);
        multiply::<3, false, I>(k, a, b, imaginary);
        *imaginary = reduced(k, sum(k, imaginary, imaginary));
    }

    #[inline(always)]
    fn times_base(&self, other: &Base<I>, k: &Kernel<I>, to: &mut Self) {
        for (part, to) in self.0.iter().zip(&mut to.0) {
            multiply::<3, false, I>(k, part, &other.0, to);
        }
    }

    /// Expands by the conjugate: (c + d i) (c - d i) is the norm c^2 + d^2.
    #[inline(always)]
    fn expand(&mut self, denominator: &Self, k: &Kernel<I>, to: &mut Base<I>) {
        let [c, d] = &denominator.0;
        let [mut cc, mut dd] = [zero(); 2];
        multiply::<3, true, I>(k, c, c, &mut cc);
        multiply::<3, true, I>(k, d, d, &mut dd);
        to.0 = reduced(k, sum(k, &cc, &dd));
        let conjugate = Self([*c, difference(k, &zero(), d)]);
        let numerator = *self;
        numerator.times(&conjugate, k, self);
    }

    #[inline(always)]
    fn plus(&self, other: &Self, k: &Kernel<I>) -> Self {
        let ([a, b], [c, d]) = (&self.0, &other.0);
        Self([sum(k, a, c), sum(k, b, d)])
    }

    #[inline(always)]
    fn minus(&self, other: &Self, k: &Kernel<I>) -> Self {
        let ([a, b], [c, d]) = (&self.0, &other.0);
        Self([
            settled(k, difference(k, a, c)),
            settled(k, difference(k, b, d)),
        ])
    }

    #[inline(always)]
    fn minus_reduced(&self, other: &Self, k: &Kernel<I>) -> Self {
        let ([a, b], [c, d]) = (&self.0, &other.0);
        Self([
            reduced(k, difference(k, a, c)),
            reduced(k, difference(k, b, d)),
        ])
    }
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use crate::zk::scalars::tests::stream;
    use crate::zk::simd_modulus::SCALAR_FIELD;
    use ark_bn254::{Fr, FrConfig};
    use ark_ff::{Field, UniformRand};
    use rand::Rng;
    use rand::seq::SliceRandom;
    use std::cell::Cell;

    thread_local! {
        /// This thread gets no kernel with more lanes, as on a processor without those instructions.
        pub static WIDEST_VECTOR: Cell<usize> = const { Cell::new(usize::MAX) };
    }

    /// Limbs as a factor may have them: often at their ends, where sums are largest. The number is
    /// at most `most_of_p` hundredths of p.
    pub fn drawn(stream: &mut impl Rng, most_of_p: i64) -> Limbs {
        let most = 1i64 << (BITS - 1);
        let top = BASE_FIELD.limbs[4] / 100 * most_of_p;
        let one = |most: i64, stream: &mut dyn rand::RngCore| -> i64 {
            let edges = [
                most,
                most,
                most,
                -most,
                -most,
                -most,
                most - 1,
                1 - most,
                0,
                1,
                -1,
            ];
            match stream.gen_range(0..3) {
                0 => stream.gen_range(-most..=most),
                _ => *edges.choose(stream).unwrap(),
            }
        };
        Limbs::new(from_fn(|i| {
            let limb = one(if i + 1 < LIMBS { most } else { top }, &mut *stream);
            limb as f64 * power_of_two(BITS * i as i32 - UNIT)
        }))
    }

    /// The element of each lane.
    fn ones<I: Instructions, E: Elements<I>>(k: &Kernel<I>, elements: &E) -> Vec<Stored<E::Field>> {
        let mut ones = vec![Stored::<E::Field>::default(); E::LANES];
        elements.write(k, |lane, one| ones[lane] = one);
        ones
    }

    /// Each operation is that of the plain field, in every lane.
    fn agrees<I: Instructions, E: Elements<I>>(k: &Kernel<I>, draw: impl Fn() -> Stored<E::Field>)
    where
        E::Field: UniformRand + Field<BasePrimeField = Fq>,
    {
        let all: [Vec<Stored<E::Field>>; 2] = from_fn(|_| (0..E::LANES).map(|_| draw()).collect());
        let [x, y] = all.each_ref().map(|ones| E::read(k, |lane| &ones[lane]));
        let plain = all.map(|ones| ones.iter().map(E::Field::from_stored).collect::<Vec<_>>());
        let check = |name: &str, result: E, expected: &dyn Fn(E::Field, E::Field) -> E::Field| {
            for (lane, one) in ones(k, &result).iter().enumerate() {
                let (x, y) = (plain[0][lane], plain[1][lane]);
                assert_eq!(
                    E::Field::from_stored(one),
                    expected(x, y),
                    "{name} of {x} and {y}"
                );
            }
        };
        let times = |x: &E, y: &E| {
            let mut product = E::zero();
            x.times(y, k, &mut product);
            product
        };
        let square = |x: &E| {
            let mut square = E::zero();
            x.square(k, &mut square);
            square
        };
        let (same, zero) = (x.minus_reduced(&y, k), y.minus(&y, k));
        check("product", times(&x, &y), &|x, y| x * y);
        check("square", square(&x), &|x, _| x.square());
        check("difference", same, &|x, y| x - y);
        check("nothing", zero, &|_, _| E::Field::ZERO);
        check("chain", square(&times(&times(&x, &y), &same)), &|x, y| {
            (x * y * (x - y)).square()
        });
        check("sum", same.minus_reduced(&x.plus(&y, k), k), &|x, y| {
            x - y - x - y
        });
        // the expanded fraction equals x / y: its numerator times y is x times its denominator
        let (mut numerator, mut denominator, mut scaled) = (x, Base::zero(), E::zero());
        numerator.expand(&y, k, &mut denominator);
        x.times_base(&denominator, k, &mut scaled);
        let lanes = ones(k, &numerator).into_iter().zip(ones(k, &scaled));
        for (lane, ((numerator, scaled), denominator)) in
            lanes.zip(ones(k, &denominator)).enumerate()
        {
            let (x, y) = (plain[0][lane], plain[1][lane]);
            let denominator = Fq::from_stored(&denominator);
            let expected = x.mul_by_base_prime_field(&denominator);
            assert_eq!(denominator == Fq::ZERO, y == E::Field::ZERO);
            assert_eq!(E::Field::from_stored(&scaled), expected);
            assert_eq!(E::Field::from_stored(&numerator) * y, expected);
        }
        let signed = x.signed(k, |lane| if lane % 2 == 0 { 1.0 } else { -1.0 });
        for (lane, one) in ones(k, &signed).iter().enumerate() {
            let x = plain[0][lane];
            assert_eq!(
                E::Field::from_stored(one),
                if lane % 2 == 0 { x } else { -x }
            );
        }
    }

    fn both_fields_agree<I: Instructions>() {
        let Some(k) = Kernel::<I>::detect() else {
            return;
        };
        let stream = std::cell::RefCell::new(stream());
        agrees::<I, Extension<I>>(&k, || [Limbs::default(); 2]);
        for _ in 0..3_000 {
            agrees::<I, Base<I>>(&k, || drawn(&mut *stream.borrow_mut(), 104));
            agrees::<I, Base<I>>(&k, || Fq::rand(&mut *stream.borrow_mut()).stored());
            agrees::<I, Extension<I>>(&k, || from_fn(|_| drawn(&mut *stream.borrow_mut(), 104)));
        }
    }

    #[test]
    fn agrees_with_the_plain_field() {
        both_fields_agree::<V3>();
        #[cfg(feature = "avx512")]
        both_fields_agree::<pulp::x86::V4>();
    }

    fn scalars_agree<I: Instructions>() {
        let Some(k) = Kernel::<I>::over(&SCALAR_FIELD) else {
            return;
        };
        let plain = |limbs: &Limbs| -> Fr { element_of::<FrConfig>(limbs, &SCALAR_FIELD) };
        let mut stream = stream();
        for _ in 0..20_000 {
            let ones: [[Limbs; 8]; 2] = from_fn(|_| from_fn(|_| drawn(&mut stream, 104)));
            let [x, y] = ones.each_ref().map(|ones| read(&k, |lane| &ones[lane]));
            let mut product = zero();
            multiply::<1, false, I>(&k, &x, &y, &mut product);
            let of = |lane: usize| (plain(&ones[0][lane]), plain(&ones[1][lane]));
            write(&k, &product, |lane, one| {
                assert_eq!(plain(&one), of(lane).0 * of(lane).1);
                assert_eq!(plain(&limbs_for(&plain(&one))), plain(&one));
            });
            write(&k, &reduced(&k, sum(&k, &x, &y)), |lane, one| {
                assert_eq!(plain(&one), of(lane).0 + of(lane).1);
            });
        }
    }

    #[test]
    fn agrees_with_the_plain_scalar_field() {
        scalars_agree::<V3>();
        #[cfg(feature = "avx512")]
        scalars_agree::<pulp::x86::V4>();
    }

    #[test]
    fn elements_come_back_from_memory() {
        let mut stream = stream();
        let edges = [
            Fq::ZERO,
            Fq::ONE,
            -Fq::ONE,
            Fq::from(2u64).inverse().unwrap(),
        ];
        let random: Vec<Fq> = (0..1_000).map(|_| Fq::rand(&mut stream)).collect();
        for element in edges.iter().chain(&random) {
            assert_eq!(Fq::from_stored(&element.stored()), *element);
            assert_eq!(Fq::from_stored(&Fq::opposite(&element.stored())), -*element);
        }
    }
}
