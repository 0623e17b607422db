//! Many points of G1 times one number, where the time of a contribution goes.

use ark_bn254::{Fr, G1Affine, G1Projective};
use ark_ec::{AffineRepr, CurveGroup};
use rayon::prelude::*;

#[cfg(target_arch = "x86_64")]
use super::simd_scaling;

/// Points that share their inversions, and that one task of the thread pool multiplies.
const PER_TASK: usize = 504;

/// Each point times the number. The time depends on the number, as in arkworks.
pub fn scaled(points: &[G1Affine], by: &Fr) -> Vec<G1Affine> {
    let finite: Vec<G1Affine> = points.iter().copied().filter(|p| !p.is_zero()).collect();
    let tasks = finite.par_chunks(PER_TASK);
    let done: Vec<G1Affine> = tasks.flat_map_iter(|points| some(points, by)).collect();
    let mut done = done.into_iter();
    let next = |point: &G1Affine| point.xy().and_then(|_| done.next()).unwrap_or_default();
    points.iter().map(next).collect()
}

fn some(points: &[G1Affine], by: &Fr) -> Vec<G1Affine> {
    #[cfg(all(target_arch = "x86_64", feature = "avx512"))]
    if let Some(done) = simd_scaling::scaled::<pulp::x86::V4>(points, by) {
        return done;
    }
    #[cfg(target_arch = "x86_64")]
    if let Some(done) = simd_scaling::scaled::<pulp::x86::V3>(points, by) {
        return done;
    }
    let done: Vec<G1Projective> = points.iter().map(|point| point.into_group() * by).collect();
    G1Projective::normalize_batch(&done)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::zk::scalars::tests::{scalars, stream};
    use ark_ff::UniformRand;

    fn plainly(points: &[G1Affine], by: &Fr) -> Vec<G1Affine> {
        points.iter().map(|p| (*p * by).into_affine()).collect()
    }

    #[test]
    fn agrees_with_arkworks_for_any_number() {
        let mut stream = stream();
        let point = G1Affine::rand(&mut stream);
        let points = [point, G1Affine::zero(), -point, point];
        for by in scalars(10, &mut stream) {
            assert_eq!(scaled(&points, &by), plainly(&points, &by), "{by}");
        }
    }

    #[test]
    fn agrees_with_arkworks_for_any_count() {
        let mut stream = stream();
        for count in [0, 1, 23, 24, 25, 49, PER_TASK + 1] {
            let points: Vec<_> = (0..count).map(|_| G1Affine::rand(&mut stream)).collect();
            let by = Fr::rand(&mut stream);
            let expected = plainly(&points, &by);
            assert_eq!(scaled(&points, &by), expected);
            #[cfg(target_arch = "x86_64")]
            if count > 0 && pulp::x86::V3::try_new().is_some() {
                let done = simd_scaling::scaled::<pulp::x86::V3>(&points, &by);
                assert_eq!(done, Some(expected));
            }
        }
    }
}
