//! The quotient of a proof as a sum over the rows in use, for keys from a seed (decision 33).
//!
//! There are n rows w^j, Z is x^n - 1, and D is x d/dx. Let A = A0 + a and B = B0 + b, where A0 and
//! B0 hold the constant terms of the circuit's rows. Divide a b by Z, so that a b = c + q Z. Then
//!
//! - c is linear in the wires, since the constraints give c = C - A0 B - B0 A + A0 B0 on the rows;
//! - q = (b Da + a Db - Dc) / n on the rows, which follows from applying D to a b = c + q Z.
//!
//! So b Da + a Db is the only part of A B - C that is not linear in the wires. It is zero wherever
//! a and b are, as on all rows that pad the circuit to a power of two. The prover computes it for
//! the rows in use, and the setup adds the linear rest to the wires' points in L.

use std::iter::zip;

use ark_bn254::Fr;
use ark_ff::Field;
use ark_poly::EvaluationDomain;

use super::quotient;
use super::r1cs::R1cs;
use super::setup::Wires;

/// b Da + a Db on each row in use, from the values of A and B there.
///
/// `constants` are A0 and B0 (`R1cs::constants`). None if the field has no domain of so many rows.
pub fn scalars(mut sides: [Vec<Fr>; 2], constants: &[Vec<Fr>; 2], rows: usize) -> Option<Vec<Fr>> {
    for (side, constants) in zip(&mut sides, constants) {
        for (value, constant) in zip(side, constants) {
            *value -= constant;
        }
    }
    let [a, b] = sides;
    let [da, db] = quotient::derivatives([&a, &b], rows)?;
    let scalar = |((a, b), (da, db))| Fr::sum_of_products(&[b, a], &[da, db]);
    Some(zip(zip(a, b), zip(da, db)).map(scalar).collect())
}

/// A B - C at tau, as a linear function of the wires and of the rows' `scalars`.
pub struct Weights {
    /// The factor of each wire.
    pub wires: Vec<Fr>,
    /// The factor of each row in use.
    pub rows: Vec<Fr>,
}

impl Weights {
    /// Computes the weights from the values of all wires' polynomials at tau.
    pub fn new(system: &R1cs, at_tau: &Wires) -> Self {
        let (rows, of_c) = weigh_rows(at_tau, system.rows_in_use());
        let [a0, b0] = system.constants();
        let times_of_c = |values: &[Fr]| -> Vec<Fr> {
            zip(values, &of_c).map(|(value, by)| *value * by).collect()
        };
        let (of_a, of_b) = (times_of_c(&b0), times_of_c(&a0));
        let (a0_at_tau, b0_at_tau) = (dot(&a0, &at_tau.lagrange), dot(&b0, &at_tau.lagrange));

        // what c contributes: C - B0 A - A0 B + A0 B0 on each row, times that row's weight
        let sums = |matrix, weights: &[Fr]| system.column_sums(matrix, weights, system.wires);
        let mut wires = sums(&system.c, &of_c);
        for (matrix, weights) in [(&system.a, &of_a), (&system.b, &of_b)] {
            for (weight, sum) in zip(&mut wires, sums(matrix, weights)) {
                *weight -= sum;
            }
        }
        // A B - C less a b is B0 A + A0 B - C - A0 B0
        for (weight, ((a, b), c)) in zip(&mut wires, zip(zip(&at_tau.a, &at_tau.b), &at_tau.c)) {
            *weight += b0_at_tau * a + a0_at_tau * b - c;
        }
        if let Some(of_constant) = wires.first_mut() {
            *of_constant += dot(&of_a, &a0) - a0_at_tau * b0_at_tau;
        }
        Self { wires, rows }
    }
}

/// For each of the first rows, the weights in a b = c + q Z at tau: that of its value of
/// b Da + a Db, and that of its value of c.
///
/// With the row's Lagrange polynomial L, these are Z T(L) / n and L - Z T(DL) / n. T drops the term
/// x^(n-1), which q does not have. Without T the weights would add up to the same, but the key
/// would show tau^(n-1) Z / delta, which Groth's key does not.
fn weigh_rows(at_tau: &Wires, count: usize) -> (Vec<Fr>, Vec<Fr>) {
    let (domain, tau) = (&at_tau.domain, at_tau.tau);
    let (n, by_n) = (domain.size_as_field_element(), domain.size_inv());
    let z = domain.evaluate_vanishing_polynomial(tau);
    // L is w^j Z / (n (x - w^j)). Its highest term is w^j x^(n-1) / n.
    let mut highest_term = tau.pow([domain.size() as u64 - 1]) * by_n;
    let mut tau_by_row = tau;
    let weigh = |lagrange: &Fr| {
        let z_dl_by_n = *lagrange * (z + Fr::ONE - tau_by_row * lagrange);
        let dropped = z * by_n * highest_term;
        let of_scalar = z * by_n * lagrange - dropped;
        let of_c = *lagrange - z_dl_by_n + (n - Fr::ONE) * dropped;
        highest_term *= domain.group_gen();
        tau_by_row *= domain.group_gen_inv();
        (of_scalar, of_c)
    };
    at_tau.lagrange.iter().take(count).map(weigh).unzip()
}

/// The sum of products, as far as the shorter list goes.
fn dot(left: &[Fr], right: &[Fr]) -> Fr {
    zip(left, right).map(|(x, y)| *x * y).sum()
}
