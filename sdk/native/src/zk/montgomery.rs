//! Numbers and points as snarkjs' binary files hold them: least significant byte first, in
//! Montgomery form, affine, the identity as zeros.

use ark_bn254::{Fq, Fq2, G1Affine, G2Affine};
use ark_ec::AffineRepr;
use ark_ec::short_weierstrass::{Affine, SWCurveConfig};
use ark_ff::{BigInteger, BigInteger256, Field, PrimeField, Zero};
use rayon::prelude::*;

use super::field;
use super::proving_key::POINTS_PER_TASK;
use super::reader::Reader;
use crate::edge::{Kind, Outcome};

/// Bytes of a point of G1.
pub const G1_SIZE: usize = 2 * field::SIZE;
/// Bytes of a point of G2.
pub const G2_SIZE: usize = 4 * field::SIZE;

/// Reads a number of four words, which must be below the modulus of `F`.
pub fn limbs<F: PrimeField<BigInt = BigInteger256>>(
    raw: &mut Reader<'_>,
) -> Outcome<BigInteger256> {
    let limbs = BigInteger256::new([raw.u64()?, raw.u64()?, raw.u64()?, raw.u64()?]);
    if limbs >= F::MODULUS {
        return Err(raw.fault_of(Kind::NotCanonical, "a number is not below its modulus"));
    }
    Ok(limbs)
}

fn fq(raw: &mut Reader<'_>) -> Outcome<Fq> {
    Ok(Fq::new_unchecked(limbs::<Fq>(raw)?))
}

fn fq2(raw: &mut Reader<'_>) -> Outcome<Fq2> {
    Ok(Fq2::new(fq(raw)?, fq(raw)?))
}

/// A point that is on its curve, or the identity.
fn point<P: SWCurveConfig>(
    raw: &mut Reader<'_>,
    coordinate: impl Fn(&mut Reader<'_>) -> Outcome<P::BaseField>,
) -> Outcome<Affine<P>> {
    let (x, y) = (coordinate(raw)?, coordinate(raw)?);
    if x.is_zero() && y.is_zero() {
        return Ok(Affine::identity());
    }
    let point = Affine::new_unchecked(x, y);
    if !point.is_on_curve() {
        return Err(raw.fault("a point is not on its curve"));
    }
    Ok(point)
}

/// A point of G1, or the identity.
pub fn g1(raw: &mut Reader<'_>) -> Outcome<G1Affine> {
    point(raw, fq)
}

/// A point of G2's curve, or the identity. Does not check the subgroup, which would cost far more.
pub fn g2(raw: &mut Reader<'_>) -> Outcome<G2Affine> {
    point(raw, fq2)
}

/// A point of G2, or the identity.
pub fn g2_in_subgroup(raw: &mut Reader<'_>) -> Outcome<G2Affine> {
    let point = g2(raw)?;
    if !point.is_in_correct_subgroup_assuming_on_curve() {
        return Err(raw.fault("a point is not in its group"));
    }
    Ok(point)
}

/// A section of exactly `count` points.
pub fn list<P: Send>(
    mut section: Reader<'_>,
    count: usize,
    size: usize,
    read: impl Fn(&mut Reader<'_>) -> Outcome<P> + Sync,
) -> Outcome<Vec<P>> {
    let raw = section.take_many(count, size)?;
    section.end()?;
    let name = section.name();
    raw.par_chunks_exact(size)
        .with_min_len(POINTS_PER_TASK)
        .map(|one| read(&mut Reader::new(name, one)))
        .collect()
}

/// The element that 32 stored bytes stand for, also if their number is the modulus or more.
pub fn reduced(raw: &[u8]) -> Fq {
    let mut raw = Reader::new("number", raw);
    let mut number = BigInteger256::new([(); 4].map(|()| raw.u64().unwrap_or_default()));
    while number >= Fq::MODULUS {
        number.sub_with_borrow(&Fq::MODULUS);
    }
    Fq::new_unchecked(number)
}

/// The bytes of points of G1 or G2.
pub fn written<P: SWCurveConfig<BaseField: Field<BasePrimeField = Fq>>>(
    points: &[Affine<P>],
) -> Vec<u8> {
    let mut raw = Vec::with_capacity(points.len() * 2 * size_of::<P::BaseField>());
    for (x, y) in points.iter().map(|point| point.xy().unwrap_or_default()) {
        let parts = x.to_base_prime_field_elements();
        for part in parts.chain(y.to_base_prime_field_elements()) {
            for word in part.0.0 {
                raw.extend(word.to_le_bytes());
            }
        }
    }
    raw
}

/// Reads a modulus, written as its size and its bytes. Refuses any but the modulus of `F`.
pub fn modulus<F: PrimeField<BigInt = BigInteger256>>(
    raw: &mut Reader<'_>,
    what: &str,
) -> Outcome<()> {
    let words = F::MODULUS.0;
    let expected: Vec<u8> = words.iter().flat_map(|word| word.to_le_bytes()).collect();
    if raw.count()? != field::SIZE || raw.take(field::SIZE)? != expected {
        return Err(raw.fault(format!("not over BN254's {what}")));
    }
    Ok(())
}
