//! The quotient (A B - C) / Z of a proof, where Z vanishes on the rows.
//!
//! A, B and C come as their values on the rows; rows past the end of a list are zero. `rows` is a
//! power of two. A B has twice their degree, so it is computed on a coset g w^j of the rows w^j.

use ark_bn254::Fr;
use ark_ff::{AdditiveGroup, Field};
use ark_poly::{EvaluationDomain, Radix2EvaluationDomain};
use rayon::join;

#[cfg(target_arch = "x86_64")]
use super::simd_quotient;

type Domain = Radix2EvaluationDomain<Fr>;

/// The values of A B - C on the coset. None if the field has no domain of so many rows.
pub fn values(sides: [Vec<Fr>; 3], rows: usize, g: Fr) -> Option<Vec<Fr>> {
    #[cfg(target_arch = "x86_64")]
    if let Some(values) = simd_quotient::values(sides.each_ref().map(Vec::as_slice), rows, g) {
        return Some(values);
    }
    plain_values(sides, rows, g)
}

/// The quotient's coefficients. None as for `values`, or if g is a row.
pub fn coefficients(sides: [Vec<Fr>; 3], rows: usize, g: Fr) -> Option<Vec<Fr>> {
    #[cfg(target_arch = "x86_64")]
    if let Some(all) = simd_quotient::coefficients(sides.each_ref().map(Vec::as_slice), rows, g) {
        return Some(all);
    }
    plain_coefficients(sides, rows, g)
}

/// The values of x A' and x B', each on as many rows as its list has. None as for `values`.
pub fn derivatives(sides: [&[Fr]; 2], rows: usize) -> Option<[Vec<Fr>; 2]> {
    #[cfg(target_arch = "x86_64")]
    if let Some(derivatives) = simd_quotient::derivatives(sides, rows) {
        return Some(derivatives);
    }
    plain_derivatives(sides, rows)
}

/// `derivatives` by arkworks' FFTs.
pub fn plain_derivatives([a, b]: [&[Fr]; 2], rows: usize) -> Option<[Vec<Fr>; 2]> {
    let domain = Domain::new(rows)?;
    let differentiate = |values: &[Fr]| {
        let mut numbers = domain.ifft(values);
        let mut exponent = Fr::ZERO;
        for coefficient in &mut numbers {
            *coefficient *= exponent;
            exponent += Fr::ONE;
        }
        domain.fft_in_place(&mut numbers);
        numbers.truncate(values.len());
        numbers
    };
    Some(join(|| differentiate(a), || differentiate(b)).into())
}

/// `values` by arkworks' FFTs.
pub fn plain_values([mut a, mut b, mut c]: [Vec<Fr>; 3], rows: usize, g: Fr) -> Option<Vec<Fr>> {
    let domain = Domain::new(rows)?;
    let coset = domain.get_coset(g)?;
    let to_coset = |values: &mut Vec<Fr>| {
        domain.ifft_in_place(values);
        coset.fft_in_place(values);
    };
    join(
        || to_coset(&mut a),
        || join(|| to_coset(&mut b), || to_coset(&mut c)),
    );
    for ((a, b), c) in a.iter_mut().zip(&b).zip(&c) {
        *a = *a * b - c;
    }
    Some(a)
}

/// `coefficients` by arkworks' FFTs.
pub fn plain_coefficients(sides: [Vec<Fr>; 3], rows: usize, g: Fr) -> Option<Vec<Fr>> {
    let [mut a, mut b, mut c] = sides;
    let domain = Domain::new(rows)?;
    let coset = domain.get_coset(g)?;
    let vanishing_inverse = domain.evaluate_vanishing_polynomial(g).inverse()?;
    let to_coset = |values: &mut Vec<Fr>| {
        domain.ifft_in_place(values);
        coset.fft_in_place(values);
    };
    join(
        || to_coset(&mut a),
        || join(|| to_coset(&mut b), || domain.ifft_in_place(&mut c)),
    );
    for (a, b) in a.iter_mut().zip(&b) {
        *a *= b;
    }
    coset.ifft_in_place(&mut a);
    // Z is constant on the coset, so C is subtracted as coefficients, which saves one FFT
    for (a, c) in a.iter_mut().zip(&c) {
        *a = (*a - c) * vanishing_inverse;
    }
    Some(a)
}
