//! Polynomials whose values are shares: each member knows one value, and everybody knows the
//! commitments.

use k256::elliptic_curve::PrimeField;
use k256::elliptic_curve::sec1::{FromEncodedPoint, ToEncodedPoint};
use k256::{AffinePoint, EncodedPoint, ProjectivePoint, Scalar};

use crate::edge::{Fault, Outcome};

/// Bytes of a point, such as the commitment to one coefficient.
pub const POINT: usize = 33;

/// The x coordinate of a seat on the polynomials.
pub fn place(seat: u16) -> Scalar {
    Scalar::from(u32::from(seat))
}

/// The number of 32 bytes, if it is below the order.
pub fn scalar(bytes: &[u8]) -> Option<Scalar> {
    let bytes: [u8; 32] = bytes.try_into().ok()?;
    Option::from(Scalar::from_repr(bytes.into()))
}

/// The points of these bytes, if all of them are on the curve.
pub fn points(encoded: &[u8]) -> Option<Vec<ProjectivePoint>> {
    let point = |encoded: &[u8]| {
        let encoded = EncodedPoint::from_bytes(encoded).ok()?;
        let point: Option<AffinePoint> = AffinePoint::from_encoded_point(&encoded).into();
        point.map(ProjectivePoint::from)
    };
    encoded.chunks(POINT).map(point).collect()
}

/// The inverse of `points`.
pub fn encoded(points: &[ProjectivePoint]) -> Vec<u8> {
    let encode = |point: &ProjectivePoint| point.to_affine().to_encoded_point(true);
    let encoded = points.iter().map(encode);
    encoded.flat_map(|one| one.as_bytes().to_vec()).collect()
}

/// The factors (Lagrange) with which the values at these places add up to the value at `at`.
pub fn weights(places: &[Scalar], at: Scalar) -> Outcome<Vec<Scalar>> {
    let weight = |place: &Scalar| {
        let others = || places.iter().filter(|other| *other != place);
        let below: Scalar = others().map(|other| place - other).product();
        let above: Scalar = others().map(|other| at - other).product();
        Option::from(below.invert()).map(|inverse: Scalar| above * inverse)
    };
    let weights: Option<_> = places.iter().map(weight).collect();
    weights.ok_or_else(|| Fault::input("two members have one seat"))
}

/// The commitment to the value at one place, from the commitments to the values at other places.
pub fn reach(known: &[(Scalar, ProjectivePoint)], at: Scalar) -> Outcome<ProjectivePoint> {
    let places: Vec<Scalar> = known.iter().map(|(place, _)| *place).collect();
    let weighted = known.iter().zip(weights(&places, at)?);
    Ok(weighted.map(|((_, point), weight)| point * &weight).sum())
}

/// The commitment to a seat's value, from the commitments to the coefficients.
///
/// Seats are small numbers, so this takes a few additions for each coefficient. The crate's own
/// functions multiply by numbers of 256 bits.
pub fn committed(coefficients: &[ProjectivePoint], seat: u16) -> ProjectivePoint {
    let times_seat = |point: ProjectivePoint| {
        let bits = (0..u16::BITS - seat.leading_zeros()).rev();
        bits.fold(ProjectivePoint::IDENTITY, |sum, bit| {
            let twice = sum.double();
            if seat >> bit & 1 == 1 {
                twice + point
            } else {
                twice
            }
        })
    };
    let down = coefficients.iter().rev();
    down.fold(ProjectivePoint::IDENTITY, |sum, one| times_seat(sum) + one)
}
