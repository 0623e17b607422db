//! For each wire, the sum of the rows' points times the wire's coefficients.
//!
//! Most terms are Poseidon's, with coefficients of full length. Rows that share a linear
//! combination add their points first. Each such point gets a table of its small multiples, and all
//! windows of all wires are added up in pairs, like the buckets of `msm.rs`.

use ark_bn254::Fr;
use ark_ec::short_weierstrass::{Affine, Projective};
use ark_ec::{AffineRepr, CurveGroup};
use ark_ff::AdditiveGroup;
use rayon::prelude::*;

use crate::zk::buckets::{Pick, shifted};
use crate::zk::digits::{BITS, Digits, Windows};
use crate::zk::msm::Bases;
use crate::zk::r1cs::{Matrix, R1cs};
use crate::zk::scalars::{Endomorphism, halves};

/// Bits of a digit.
const WINDOW: usize = 6;
const WINDOWS: Windows = Windows::of_width(WINDOW);
/// Terms that one task of the thread pool adds.
const PER_TASK: usize = 1 << 13;

/// A point, and the wires that get a multiple of it.
type Row<'a, P> = (Affine<P>, &'a [(u32, Fr)]);

/// Half of a coefficient, ready to be read digit by digit.
struct Term {
    wire: u32,
    /// Where the multiples of its point begin in the table.
    table: usize,
    image: bool,
    negative: bool,
    digits: Digits,
    /// Higher windows have the digit zero.
    windows: usize,
}

/// The sums over these matrices, each with a point for each row. The first wires also get the
/// points of `added`, one each.
pub fn wire_sums<P: Endomorphism>(
    system: &R1cs,
    sides: &[(&Matrix, &[Affine<P>])],
    added: &[Affine<P>],
) -> Vec<Affine<P>> {
    let mut shared = vec![Projective::<P>::ZERO; system.combinations().count()];
    for (matrix, points) in sides {
        for (number, point) in matrix.numbers().iter().zip(*points) {
            if let Some(sum) = shared.get_mut(*number) {
                *sum += point;
            }
        }
    }
    let rows = Projective::normalize_batch(&shared).into_iter();
    let (mut tasks, mut task, mut terms) = (Vec::new(), Vec::new(), 0);
    for row in rows
        .zip(system.combinations())
        .filter(|row| !row.0.is_zero())
    {
        task.push(row);
        terms += row.1.len();
        if terms >= PER_TASK {
            tasks.push(std::mem::take(&mut task));
            terms = 0;
        }
    }
    tasks.push(task);
    let parts: Vec<_> = tasks.par_iter().map(|rows| some(rows)).collect();
    let mut sums: Vec<Projective<P>> = added.iter().map(|point| point.into_group()).collect();
    sums.resize(system.wires, Projective::ZERO);
    for (wire, part) in parts.into_iter().flatten() {
        if let Some(sum) = sums.get_mut(wire as usize) {
            *sum += part;
        }
    }
    Projective::normalize_batch(&sums)
}

/// The terms of some rows, sorted by wire, and the multiples that their digits need.
fn prepared<P: Endomorphism>(rows: &[Row<'_, P>]) -> (Vec<Term>, Vec<Affine<P>>) {
    let (mut terms, mut table) = (Vec::new(), Vec::new());
    for (point, row) in rows {
        let mut bits = 0;
        for (wire, coefficient) in *row {
            let negative = -*coefficient < *coefficient;
            let both = halves(&if negative {
                -*coefficient
            } else {
                *coefficient
            });
            for (half, image) in both.iter().zip([false, true]).filter(|it| !it.0.is_zero()) {
                bits = bits.max(half.bits());
                terms.push(Term {
                    wire: *wire,
                    table: table.len(),
                    image,
                    negative,
                    digits: WINDOWS.digits(*half),
                    windows: BITS.min(half.bits() + 2).div_ceil(WINDOW),
                });
            }
        }
        let largest = ((1 << bits.min(WINDOW)) - 1).min(1 << (WINDOW - 1));
        let multiples = std::iter::successors(Some(point.into_group()), |sum| Some(*sum + point));
        table.extend(multiples.take(largest));
    }
    terms.sort_by_key(|term| term.wire);
    (terms, Projective::normalize_batch(&table))
}

/// What some rows add to each of their wires.
fn some<P: Endomorphism>(rows: &[Row<'_, P>]) -> Vec<(u32, Projective<P>)> {
    let (terms, table) = prepared(rows);
    let (mut picks, mut lengths, mut wires) = (Vec::new(), Vec::new(), Vec::new());
    for own in terms.chunk_by(|one, other| one.wire == other.wire) {
        let windows = own.iter().map(|term| term.windows).max().unwrap_or(0);
        wires.extend(own.first().map(|term| (term.wire, windows)));
        for window in (0..windows).rev() {
            let before = picks.len();
            for term in own.iter().filter(|term| window < term.windows) {
                let digit = term.digits.get(WINDOWS.at(window));
                if digit != 0 {
                    let place = term.table + digit.unsigned_abs() as usize - 1;
                    picks.push(Pick::new(place, term.image).signed((digit < 0) != term.negative));
                }
            }
            lengths.push(picks.len() - before);
        }
    }
    let mut sums = Bases::new(&table).sums(&picks, &lengths).into_iter();
    let joined = |(wire, windows)| {
        let own = sums.by_ref().take(windows);
        let total = own.fold(Projective::ZERO, |sum, part| shifted(sum, WINDOW) + part);
        (wire, total)
    };
    wires.into_iter().map(joined).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::zk::scalars::tests::{scalars, stream};
    use ark_bn254::{g1, g2};
    use ark_ff::UniformRand;

    fn agrees<P: Endomorphism>() {
        let mut stream = stream();
        let mut numbers = scalars(20, &mut stream);
        numbers.extend((0..70u64).chain(2_010..2_050).map(Fr::from));
        let terms: Vec<(u32, Fr)> = (0..).map(|place| place % 400).zip(numbers).collect();
        let point = Affine::<P>::rand(&mut stream);
        let rows: Vec<Row<'_, P>> = terms.chunks(1).map(|row| (point, row)).collect();
        for (wire, sum) in some(&rows) {
            let own = terms.iter().filter(|term| term.0 == wire);
            assert_eq!(sum, point * own.map(|term| term.1).sum::<Fr>(), "{wire}");
        }
    }

    #[test]
    fn each_wire_gets_the_sum_of_its_terms() {
        agrees::<g1::Config>();
        agrees::<g2::Config>();
    }
}
