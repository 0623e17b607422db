//! The one point too many that snarkjs hashes for circuits of more than 2^14 rows.
//!
//! It subtracts a power of tau from the 64 bytes that follow the last power needed. If the file has
//! no more powers, these bytes are the next section's header, and their numbers exceed the modulus.
//! The circuit's hash then depends on how sums overflow 256 bits, which this module reproduces.

use ark_bn254::{Fq, G1Affine};
use ark_ff::{Field, PrimeField};
use num_bigint::BigUint;

use crate::zk::field;

/// The bytes of a stored point less a point, by mmadd-2007-bl of the Explicit-Formulas Database.
/// Each step corrects its result by the modulus at most once.
pub fn difference(stored: &[u8], point: &G1Affine) -> Option<G1Affine> {
    let (q, radix) = (&BigUint::from(Fq::MODULUS), &(BigUint::from(1u8) << 256u32));
    let by = radix - q.modinv(radix)?;
    let once = |sum: BigUint| (if sum < *q { sum } else { sum - q }) % radix;
    let twice = |a: &BigUint| once(a + a);
    let less = |a: &BigUint, b: &BigUint| {
        if a < b {
            (radix + a + q - b) % radix
        } else {
            a - b
        }
    };
    let times = |a: &BigUint, b: &BigUint| once((a * b + a * b * &by % radix * q) >> 256u32);

    let (x1, y1) = stored.split_at_checked(field::SIZE)?;
    let [x1, y1] = [x1, y1].map(BigUint::from_bytes_le);
    let [x2, y2] = [point.x, -point.y].map(|element| BigUint::from(element.0));
    let (h, r) = (less(&x2, &x1), twice(&less(&y2, &y1)));
    let i = twice(&twice(&times(&h, &h)));
    let (j, v) = (times(&h, &i), times(&x1, &i));
    let x = less(&less(&times(&r, &r), &j), &twice(&v));
    let y = less(&times(&less(&v, &x), &r), &twice(&times(&y1, &j)));

    let unit = Fq::from(radix.clone()).inverse()?;
    let [x, y, z] = [x, y, twice(&h)].map(|number| Fq::from(number) * unit);
    let z = z.inverse()?;
    Some(G1Affine::new_unchecked(x * z.square(), y * z.square() * z))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::zk::montgomery::written;
    use crate::zk::scalars::tests::stream;
    use ark_ec::CurveGroup;
    use ark_ff::UniformRand;

    #[test]
    fn of_two_points_it_is_their_difference() {
        let mut stream = stream();
        for _ in 0..50 {
            let [a, b] = [(); 2].map(|()| G1Affine::rand(&mut stream));
            assert_eq!(difference(&written(&[a]), &b), Some((a - b).into_affine()));
        }
    }
}
