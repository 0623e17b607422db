//! Scalars cut in two for the curves' endomorphism.
//!
//! Multiplying x by a cube root of one takes a point to its multiple by lambda (Gallant, Lambert
//! and Vanstone, CRYPTO 2001), in G1 and in G2 alike. So k P = k1 P + k2 (lambda P) with k1 and k2
//! of half as many bits: twice the points, half the windows, and half as much work on buckets.

use std::num::Wrapping;

use ark_bn254::{Fr, g1, g2};
use ark_ec::scalar_mul::glv::GLVConfig;
use ark_ec::short_weierstrass::{Affine, SWCurveConfig};
use ark_ff::{BigInt, BigInteger, BigInteger256, PrimeField, Zero};

#[cfg(not(target_arch = "x86_64"))]
use super::inverse::Invertible as Coordinate;
#[cfg(target_arch = "x86_64")]
use super::simd_field::Vectorized as Coordinate;

/// (LONG, SHORT) and (-SHORT, OTHER) are short vectors (x, y) with x + lambda y = 0.
const SHORT: Wrapping<u128> = Wrapping(9931322734385697763);
const OTHER: Wrapping<u128> = Wrapping(147946756881789319000765030803803410728);
const LONG: Wrapping<u128> = Wrapping(OTHER.0 + SHORT.0);
/// OTHER and SHORT times 2^256 / r, rounded down.
const OTHER_BY_R: BigInteger256 = BigInt!("782660544089080853078787955015628534157");
const SHORT_BY_R: BigInteger256 = BigInt!("52538187511802934231");

/// Curves with lambda's endomorphism, which changes x alone.
pub trait Endomorphism: SWCurveConfig<ScalarField = Fr, BaseField: Coordinate> {
    /// lambda times the point.
    fn image(point: &Affine<Self>) -> Affine<Self>;
}

impl Endomorphism for g1::Config {
    fn image(point: &Affine<Self>) -> Affine<Self> {
        // arkworks' endomorphism twice: the three cube roots of one add up to zero
        let mut image = Self::endomorphism_affine(point);
        image.x = -(image.x + point.x);
        image
    }
}

impl Endomorphism for g2::Config {
    fn image(point: &Affine<Self>) -> Affine<Self> {
        Self::endomorphism_affine(point)
    }
}

/// Half of a scalar: an integer whose magnitude is below 1.25 times 2^126.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Half(i128);

impl Half {
    /// The integer.
    pub fn value(self) -> i128 {
        self.0
    }

    /// Whether the integer is zero.
    pub fn is_zero(self) -> bool {
        self.0 == 0
    }

    /// How many bits its magnitude has.
    pub fn bits(self) -> usize {
        (u128::BITS - self.0.unsigned_abs().leading_zeros()) as usize
    }
}

/// k1 and k2 with k = k1 + lambda k2; a scalar below 2^64 is its own k1.
///
/// (k1, k2) is (k, 0) less a nearby point of the lattice. That point's two coefficients are rounded
/// quotients, which are off by less than 1/2 + r / 2^256 < 0.7. So both halves are below
/// 0.7 (LONG + SHORT), and arithmetic modulo 2^128 gives them exactly.
pub fn halves(scalar: &Fr) -> [Half; 2] {
    if scalar.is_zero() {
        return [Half::default(); 2];
    }
    let number = scalar.into_bigint();
    if let [small, 0, 0, 0] = number.0 {
        return [Half(small.into()), Half::default()];
    }
    let [long, short] = [OTHER_BY_R, SHORT_BY_R].map(|by_r| {
        let (fraction, integer) = number.mul(&by_r);
        low_bits(integer) + Wrapping(fraction.get_bit(255).into())
    });
    let first = low_bits(number) - long * LONG - short * SHORT;
    let second = short * OTHER - long * SHORT;
    [first, second].map(|half| Half(half.0.cast_signed()))
}

/// The number modulo 2^128.
fn low_bits(BigInt([first, second, ..]): BigInteger256) -> Wrapping<u128> {
    Wrapping(u128::from(first) | u128::from(second) << 64)
}

#[cfg(test)]
pub mod tests {
    use super::*;
    use ark_ec::{AffineRepr, CurveGroup};
    use ark_ff::{AdditiveGroup, Field, MontFp, UniformRand};
    use num_bigint::BigUint;
    use rand::SeedableRng;
    use rand_chacha::ChaCha20Rng;

    /// The eigenvalue that arkworks has for G2. Its square is arkworks' eigenvalue for G1.
    const LAMBDA: Fr = MontFp!("4407920970296243842393367215006156084916469457145843978461");
    /// The bounds of a half.
    pub const LONGEST_HALVES: [Half; 2] = [Half(5 << 124), Half(-5 << 124)];

    /// Other random numbers in each run. A test that fails prints their seed, and SEED=n plays it
    /// again.
    pub fn stream() -> ChaCha20Rng {
        let given = std::env::var("SEED").map(|seed| seed.parse().unwrap());
        let seed = given.unwrap_or_else(|_| rand::random());
        println!("SEED={seed}");
        ChaCha20Rng::seed_from_u64(seed)
    }

    /// Scalars where something may go wrong, then `count` random scalars.
    pub fn scalars(count: usize, stream: &mut ChaCha20Rng) -> Vec<Fr> {
        let (short, other) = (Fr::from(SHORT.0), Fr::from(OTHER.0));
        let near = [LAMBDA, LAMBDA.double(), short, other, LAMBDA * short];
        let powers = (0..254).map(|power| Fr::from(2u64).pow([power]));
        let mut scalars: Vec<Fr> = [Fr::ZERO, Fr::ONE, Fr::from(2u64)].into();
        scalars.extend(near);
        scalars.extend(powers);
        let negatives: Vec<Fr> = scalars.iter().map(|scalar| -*scalar).collect();
        scalars.extend(negatives);
        scalars.extend((0..count).map(|_| Fr::rand(stream)));
        scalars
    }

    #[test]
    fn halves_make_up_the_scalar_and_are_short() {
        let limit = LONGEST_HALVES[0].0;
        for scalar in scalars(5_000, &mut stream()) {
            let [first, second] = halves(&scalar).map(Half::value);
            assert_eq!(Fr::from(first) + LAMBDA * Fr::from(second), scalar);
            assert!(first.abs() < limit && second.abs() < limit, "{scalar}");
        }
        for small in [1, 2, u64::MAX.into()] {
            assert_eq!(halves(&Fr::from(small)).map(Half::value), [small, 0]);
        }
    }

    #[test]
    fn the_constants_give_the_bound_of_the_halves() {
        let [long, short, other] = [LONG, SHORT, OTHER].map(|number| BigUint::from(number.0));
        let r = BigUint::from(Fr::MODULUS);
        assert_eq!(&long * &other + &short * &short, r);
        assert_eq!((&other << 256) / &r, OTHER_BY_R.into());
        assert_eq!((&short << 256) / &r, SHORT_BY_R.into());
        assert!(r * 5u32 < BigUint::from(1u32) << 256);
        assert!((LONG + SHORT).0 / 10 * 7 + 7 < LONGEST_HALVES[0].0.cast_unsigned());
    }

    #[test]
    fn the_image_is_the_multiple_by_lambda() {
        fn check<P: Endomorphism>() {
            let point = (Affine::<P>::generator() * Fr::from(5u64)).into_affine();
            assert_eq!(P::image(&point), (point * LAMBDA).into_affine());
            assert_eq!(P::image(&Affine::identity()), Affine::identity());
        }
        check::<g1::Config>();
        check::<g2::Config>();
    }
}
