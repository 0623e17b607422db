//! Poseidon's partial rounds with sparse matrices: the same function for a quarter of the work.
//!
//! Only the first element meets the S-box there. So what a round's matrix M does to the others can
//! wait: with P for what waits, M * diag(1, P) = diag(1, P') * S, where P' is M's lower right block
//! times P, and S has a first row, a first column and ones. P' passes over the next round's S-box,
//! which does not touch those elements, and so on; the last P is applied once. The others' round
//! constants come in as one number for the first element each round, and one vector at the end.

use ark_bn254::Fr;
use ark_ff::{AdditiveGroup, Field};

/// A matrix as a list of its rows.
pub type Matrix = Vec<Vec<Fr>>;

/// One round: what is added to the first element before and after the S-box, and the parts of S.
struct Round {
    before: Fr,
    after: Fr,
    corner: Fr,
    row: Vec<Fr>,
    column: Vec<Fr>,
}

/// All partial rounds of one width.
pub struct Partial {
    rounds: Vec<Round>,
    last: Matrix,
    offset: Vec<Fr>,
}

impl Partial {
    /// Derives the rounds from the matrix, row by row, and the round constants; None when a block
    /// is singular.
    pub fn derive(mds: &[Fr], t: usize, constants: &[Fr]) -> Option<Self> {
        let mut rows = mds.chunks_exact(t);
        let (corner, across) = rows.next()?.split_first()?;
        let (mut column, mut block) = (Vec::new(), Matrix::new());
        for row in rows {
            let (first, others) = row.split_first()?;
            column.push(*first);
            block.push(others.to_vec());
        }
        let mut row = across.to_vec();
        let mut offset = vec![Fr::ZERO; column.len()];
        let (columns, inverse) = (transposed(&block), solve(&block, &identity(block.len()))?);
        let mut rounds = Vec::new();
        for added in constants.chunks_exact(t) {
            let (own, others) = added.split_first()?;
            for (sum, constant) in offset.iter_mut().zip(others) {
                *sum += constant;
            }
            column = applied(&inverse, &column);
            rounds.push(Round {
                before: *own,
                after: dot(across, &offset),
                corner: *corner,
                row: row.clone(),
                column: column.clone(),
            });
            row = applied(&columns, &row);
            offset = applied(&block, &offset);
        }
        Some(Self {
            last: power(&block, rounds.len()),
            rounds,
            offset,
        })
    }

    /// Takes a state through all partial rounds.
    pub fn apply(&self, state: &mut [Fr]) {
        let Some((first, others)) = state.split_first_mut() else {
            return;
        };
        for round in &self.rounds {
            *first += round.before;
            let x = first.square().square() * *first;
            *first = x * round.corner + dot(&round.row, others) + round.after;
            for (other, entry) in others.iter_mut().zip(&round.column) {
                *other += x * entry;
            }
        }
        let moved = applied(&self.last, others);
        for ((other, sum), constant) in others.iter_mut().zip(moved).zip(&self.offset) {
            *other = sum + constant;
        }
    }
}

/// The partial rounds as linear functions of S-box outputs: of the t outputs of the full round
/// before them, then of one for each partial round so far. First comes the function for each round's
/// S-box input, then those for the t elements after all rounds. Each ends with its constant.
///
/// Let M be the matrix, m its column 0, and N = M with zeros in column 0. A round takes a state s,
/// with its constants added, to N s + m p, where p is the S-box output.
pub fn unrolled(mds: &[Fr], t: usize, constants: &[Fr]) -> Matrix {
    let full: Matrix = mds.chunks_exact(t).map(<[Fr]>::to_vec).collect();
    let mut columns = transposed(&full);
    let mut waiting: Matrix = columns.first().cloned().into_iter().collect(); // m, N m, N^2 m, ..
    if let Some(first) = columns.first_mut() {
        first.fill(Fr::ZERO);
    }
    let bare = transposed(&columns); // N
    let mut row: Vec<Fr> = (0..t).map(|place| Fr::from(place == 0)).collect(); // row 0 of N^k
    let mut state = vec![Fr::ZERO; t]; // the state if all S-box outputs were 0
    let mut functions = Matrix::new();
    for added in constants.chunks_exact(t) {
        for (sum, constant) in state.iter_mut().zip(added) {
            *sum += constant;
        }
        row = applied(&columns, &row);
        // row 0 of N^k M is row 0 of N^(k+1), but for its first element
        let mut heads = waiting.iter().rev().filter_map(|column| column.first());
        let mut function: Vec<Fr> = heads.next().copied().into_iter().collect();
        function.extend(row.iter().skip(1).chain(heads).chain(state.first()));
        functions.push(function);
        state = applied(&bare, &state);
        waiting.extend(waiting.last().map(|column| applied(&bare, column)));
    }
    waiting.pop();
    let after = product(&power(&bare, functions.len()), &full);
    for (place, (mut function, constant)) in after.into_iter().zip(state).enumerate() {
        function.extend(waiting.iter().rev().filter_map(|column| column.get(place)));
        function.push(constant);
        functions.push(function);
    }
    functions
}

/// The sum of the products of two lists of the same length. Three products share one reduction.
pub fn dot(left: &[Fr], right: &[Fr]) -> Fr {
    let pairs = left.chunks(3).zip(right.chunks(3));
    let part = |(left, right): (&[Fr], &[Fr])| match (left.try_into(), right.try_into()) {
        (Ok(left), Ok(right)) => Fr::sum_of_products::<3>(left, right),
        _ => left.iter().zip(right).map(|(x, y)| *x * y).sum(),
    };
    pairs.map(part).sum()
}

/// The matrix times a column.
fn applied(matrix: &Matrix, column: &[Fr]) -> Vec<Fr> {
    matrix.iter().map(|row| dot(row, column)).collect()
}

fn identity(size: usize) -> Matrix {
    let unit = |row| (0..size).map(|column| Fr::from(row == column)).collect();
    (0..size).map(unit).collect()
}

fn transposed(matrix: &Matrix) -> Matrix {
    let mut columns = vec![Vec::new(); matrix.first().map_or(0, Vec::len)];
    for row in matrix {
        for (column, entry) in columns.iter_mut().zip(row) {
            column.push(*entry);
        }
    }
    columns
}

fn product(left: &Matrix, right: &Matrix) -> Matrix {
    let columns = transposed(right);
    let row = |row: &Vec<Fr>| columns.iter().map(|column| dot(row, column)).collect();
    left.iter().map(row).collect()
}

/// The matrix to this power.
fn power(matrix: &Matrix, exponent: usize) -> Matrix {
    if exponent == 0 {
        return identity(matrix.len());
    }
    let half = power(matrix, exponent / 2);
    let square = product(&half, &half);
    if exponent.is_multiple_of(2) {
        square
    } else {
        product(&square, matrix)
    }
}

/// X with matrix * X = right, by elimination; each step drops the column that it has settled.
fn solve(matrix: &Matrix, right: &Matrix) -> Option<Matrix> {
    let mut rows: Matrix = matrix
        .iter()
        .zip(right)
        .map(|(row, values)| [&row[..], values].concat())
        .collect();
    let mut done = Matrix::new();
    while !rows.is_empty() {
        let leads = |row: &Vec<Fr>| row.first().is_some_and(|lead| *lead != Fr::ZERO);
        let pivot = rows.remove(rows.iter().position(leads)?);
        let (lead, others) = pivot.split_first()?;
        let inverse = lead.inverse()?;
        let pivot: Vec<Fr> = others.iter().map(|entry| *entry * inverse).collect();
        for row in rows.iter_mut().chain(&mut done) {
            let lead = *row.first()?;
            let reduced = |(entry, other): (&Fr, &Fr)| *entry - lead * other;
            *row = row.iter().skip(1).zip(&pivot).map(reduced).collect();
        }
        done.push(pivot);
    }
    Some(done)
}
