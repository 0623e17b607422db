//! Constraint systems in iden3's `.r1cs` v1, kept as three sparse matrices.

use ark_bn254::Fr;
use ark_ff::{AdditiveGroup, Field};
use rayon::prelude::*;

use super::field;
use super::reader::{Reader, required};
use crate::edge::{Fault, Kind, Outcome};

const NAME: &str = "r1cs";
/// Bytes of one term: a wire and its coefficient.
const TERM: usize = 4 + field::SIZE;
/// More constraints than a machine of this project proves; a bound for allocations.
pub const MAX_CONSTRAINTS: usize = 1 << 22;
/// More wires than a machine of this project proves; a bound for allocations.
pub const MAX_WIRES: usize = 1 << 23;
/// Linear combinations that one task of the thread pool computes.
const PER_TASK: usize = 768;
/// A combination with more terms than this is compared with the last such combination.
const FEW_TERMS: usize = 2;

/// The number of the combination without terms.
const EMPTY: usize = 0;

/// The linear combinations of a system, one after the other.
struct Combinations {
    /// Where each combination's terms end.
    ends: Vec<usize>,
    terms: Vec<(u32, Fr)>,
}

impl Default for Combinations {
    /// Only the combination `EMPTY`.
    fn default() -> Self {
        let (ends, terms) = (vec![0], Vec::new());
        Self { ends, terms }
    }
}

impl Combinations {
    /// Reads the terms of a combination, and returns its number.
    fn push(&mut self, raw: &[u8], wires: usize) -> Outcome<usize> {
        for term in raw.as_chunks::<TERM>().0 {
            let mut term = Reader::new(NAME, term);
            let wire = term.u32()?;
            if wire as usize >= wires {
                return Err(term.fault(format!("wire {wire} of {wires}")));
            }
            self.terms
                .push((wire, field::from_le(term.take(field::SIZE)?)?));
        }
        self.ends.push(self.terms.len());
        Ok(self.ends.len() - 1)
    }

    fn terms(&self, number: usize) -> &[(u32, Fr)] {
        let start = match number.checked_sub(1) {
            None => 0,
            Some(before) => self.ends.get(before).copied().unwrap_or(0),
        };
        let end = self.ends.get(number).copied().unwrap_or(start);
        self.terms.get(start..end).unwrap_or_default()
    }

    /// The value of a combination for these wires.
    fn value(&self, number: usize, wires: &[Fr]) -> Fr {
        let mut sum = Fr::ZERO;
        for (wire, coefficient) in self.terms(number) {
            // bits need no multiplication
            match wires.get(*wire as usize) {
                Some(value) if *value == Fr::ONE => sum += coefficient,
                Some(value) if *value != Fr::ZERO => sum += *value * coefficient,
                _ => {}
            }
        }
        sum
    }
}

/// One of A, B and C: for each row, the number of its linear combination.
#[derive(Default)]
pub struct Matrix(Vec<usize>);

impl Matrix {
    /// For each row, the place of its terms in `R1cs::combinations`.
    pub fn numbers(&self) -> &[usize] {
        &self.0
    }

    /// The value of each row, from those of all combinations, in a list with at least this capacity.
    fn spread(&self, values: &[Fr], capacity: usize) -> Vec<Fr> {
        let mut rows = Vec::with_capacity(capacity.max(self.0.len()));
        rows.extend(self.0.iter().filter_map(|number| values.get(*number)));
        rows
    }
}

/// A constraint system: for each row, (A w) (B w) = C w.
pub struct R1cs {
    /// Number of wires, including wire 0, the constant one.
    pub wires: usize,
    /// Number of public outputs. Their wires come first.
    pub public_outputs: usize,
    /// Number of public inputs.
    pub public_inputs: usize,
    /// Number of private inputs.
    pub private_inputs: usize,
    /// Number of signals in the circuit's source.
    pub labels: u64,
    /// Number of rows.
    pub constraints: usize,
    /// Left factors.
    pub a: Matrix,
    /// Right factors.
    pub b: Matrix,
    /// Products.
    pub c: Matrix,
    combinations: Combinations,
}

/// (A w), (B w) and (C w) of every row.
pub struct Products {
    /// Left factors.
    pub a: Vec<Fr>,
    /// Right factors.
    pub b: Vec<Fr>,
    /// Products.
    pub c: Vec<Fr>,
}

impl R1cs {
    /// Reads a whole file; what its header says must agree with the rest.
    pub fn parse(raw: &[u8]) -> Outcome<Self> {
        let mut file = Reader::new(NAME, raw);
        let mut sections = file.sections(b"r1cs", 1, 5)?;
        // circom up to 2.0.9 writes these two sections for every circuit, with a count of 0
        for kind in [4, 5] {
            if let Some(mut gates) = sections.get_mut(kind).and_then(Option::take) {
                if gates.left() > 0 && gates.u32()? != 0 {
                    return Err(gates.fault("custom gates, which Groth16 has no use for"));
                }
                gates.end()?;
            }
        }
        let mut header = required(NAME, &mut sections, 1)?;
        if header.count()? != field::SIZE || header.take(field::SIZE)? != field::modulus_le() {
            return Err(header.fault("not over BN254's scalar field"));
        }
        let mut system = Self {
            wires: header.count()?,
            public_outputs: header.count()?,
            public_inputs: header.count()?,
            private_inputs: header.count()?,
            labels: header.u64()?,
            constraints: header.count()?,
            a: Matrix::default(),
            b: Matrix::default(),
            c: Matrix::default(),
            combinations: Combinations::default(),
        };
        header.end()?;
        // private inputs that no constraint uses are counted, and have a label but no wire any more
        if system.private_inputs as u64 > system.labels {
            let text = format!("header claims {} private inputs", system.private_inputs);
            return Err(header.fault(text));
        }
        let named = [1, system.public_outputs, system.public_inputs]
            .iter()
            .try_fold(0usize, |sum, part| sum.checked_add(*part));
        // each wire has a label of eight bytes, so a file cannot claim more than it can name
        if named.is_none_or(|named| named > system.wires) || system.wires > raw.len() / 8 {
            return Err(header.fault(format!("header claims {} wires", system.wires)));
        }
        if system.wires > MAX_WIRES || system.constraints > MAX_CONSTRAINTS {
            let text = format!("{} wires, {} rows", system.wires, system.constraints);
            return Err(header.fault_of(Kind::TooLarge, text));
        }
        if system.constraints == 0 {
            return Err(header.fault("no constraints"));
        }
        if let Some(Some(labels)) = sections.get(3)
            && labels.left() != system.wires * 8
            && labels.left() != 0
        {
            return Err(header.fault("labels do not match the wires"));
        }
        let mut body = required(NAME, &mut sections, 2)?;
        system.read_rows(&mut body)?;
        body.end()?;
        Ok(system)
    }

    /// Reads all rows. A long combination that repeats the last long one is stored only once.
    ///
    /// A fifth power in Poseidon has the same combination three times, and such combinations are
    /// most of a circuit's bytes.
    fn read_rows(&mut self, body: &mut Reader<'_>) -> Outcome<()> {
        let mut last: Option<(&[u8], usize)> = None;
        for _ in 0..self.constraints {
            for matrix in [&mut self.a, &mut self.b, &mut self.c] {
                let count = body.count()?;
                let raw = body.take_many(count, TERM)?;
                let number = match last {
                    Some((same, number)) if same == raw => number,
                    _ if raw.is_empty() => EMPTY,
                    _ => self.combinations.push(raw, self.wires)?,
                };
                if count > FEW_TERMS {
                    last = Some((raw, number));
                }
                matrix.0.push(number);
            }
        }
        Ok(())
    }

    /// The terms of each row of this system's A, B or C, in order.
    pub fn rows<'a>(&'a self, matrix: &'a Matrix) -> impl Iterator<Item = &'a [(u32, Fr)]> {
        let numbers = matrix.0.iter();
        numbers.map(|number| self.combinations.terms(*number))
    }

    /// The coefficient of the constant wire in each row of A and of B.
    pub fn constants(&self) -> [Vec<Fr>; 2] {
        let constant = |terms: &[(u32, Fr)]| {
            let of_constant = terms.iter().filter(|(wire, _)| *wire == 0);
            of_constant.map(|(_, coefficient)| coefficient).sum()
        };
        let all: Vec<Fr> = self.combinations().map(constant).collect();
        [&self.a, &self.b].map(|matrix| matrix.spread(&all, 0))
    }

    /// For each of the first `count` wires, its coefficients in a matrix times their rows' weights.
    pub fn column_sums(&self, matrix: &Matrix, weights: &[Fr], count: usize) -> Vec<Fr> {
        let mut sums = vec![Fr::ZERO; count];
        let rows = self.rows(matrix).zip(weights);
        for (row, weight) in rows.filter(|(_, weight)| **weight != Fr::ZERO) {
            for (wire, coefficient) in row {
                if let Some(sum) = sums.get_mut(*wire as usize) {
                    *sum += *weight * coefficient;
                }
            }
        }
        sums
    }

    /// The terms of all linear combinations. Several rows may share one.
    pub fn combinations(&self) -> impl Iterator<Item = &[(u32, Fr)]> {
        (0..self.combinations.ends.len()).map(|number| self.combinations.terms(number))
    }

    /// How many public inputs a proof has.
    pub fn publics(&self) -> usize {
        self.public_outputs + self.public_inputs
    }

    /// How many wires are wire 0 or public.
    pub fn instance(&self) -> usize {
        1 + self.publics()
    }

    /// The circuit's rows, and the rows x_i * 0 = 0 that follow them: one for each wire of the
    /// instance. Without those, a key would not bind a public input that no row uses.
    pub fn rows_in_use(&self) -> usize {
        self.constraints + self.instance()
    }

    /// The rows in use, padded to a power of two.
    pub fn domain_size(&self) -> usize {
        self.rows_in_use().next_power_of_two()
    }

    /// Computes both sides of every row; `room` is how many elements each list has space for.
    pub fn products(&self, wires: &[Fr], room: usize) -> Outcome<Products> {
        wires_fit(wires, self.wires)?;
        let all: Vec<Fr> = (0..self.combinations.ends.len())
            .into_par_iter()
            .with_min_len(PER_TASK)
            .map(|number| self.combinations.value(number, wires))
            .collect();
        Ok(Products {
            a: self.a.spread(&all, room),
            b: self.b.spread(&all, room),
            c: self.c.spread(&all, room),
        })
    }
}

/// Refuses a witness with another number of wires than the circuit has.
pub fn wires_fit(wires: &[Fr], expected: usize) -> Outcome<()> {
    if wires.len() == expected {
        return Ok(());
    }
    Err(Fault::input(format!(
        "witness: got {} wires, the circuit has {expected}",
        wires.len()
    )))
}

impl Products {
    /// The first row that does not hold.
    pub fn first_failing(&self) -> Option<usize> {
        let sides = self.a.iter().zip(&self.b).zip(&self.c);
        sides
            .map(|((a, b), c)| *a * b == *c)
            .position(|holds| !holds)
    }
}

#[cfg(test)]
pub mod tests {
    use super::*;

    /// Terms of one row: (wire, coefficient) of A, B and C.
    pub type Row<'a> = [&'a [(u32, u64)]; 3];

    /// The bytes of a system without labels. `shape` is (wires, outputs, inputs, private inputs).
    pub fn file(shape: [u32; 4], rows: &[Row<'_>]) -> Vec<u8> {
        let term = |(wire, coefficient): &(u32, u64)| (*wire, Fr::from(*coefficient));
        let row = |row: &Row<'_>| row.map(|terms| terms.iter().map(term).collect());
        file_over_field(shape, &rows.iter().map(row).collect::<Vec<_>>())
    }

    /// As `file`, with any coefficients.
    pub fn file_over_field(shape: [u32; 4], rows: &[[Vec<(u32, Fr)>; 3]]) -> Vec<u8> {
        let mut header = (field::SIZE as u32).to_le_bytes().to_vec();
        header.extend(field::modulus_le());
        shape.iter().for_each(|x| header.extend(x.to_le_bytes()));
        header.extend(u64::from(shape[0]).to_le_bytes());
        header.extend((rows.len() as u32).to_le_bytes());
        let mut body = Vec::new();
        for combination in rows.iter().flatten() {
            body.extend((combination.len() as u32).to_le_bytes());
            for (wire, coefficient) in combination {
                body.extend(wire.to_le_bytes());
                field::write_le(coefficient, &mut body);
            }
        }
        let labels: Vec<u8> = (0..u64::from(shape[0]))
            .flat_map(u64::to_le_bytes)
            .collect();
        let mut raw = b"r1cs\x01\0\0\0\x03\0\0\0".to_vec();
        for (kind, section) in [(1u32, header), (2, body), (3, labels)] {
            raw.extend(kind.to_le_bytes());
            raw.extend((section.len() as u64).to_le_bytes());
            raw.extend(section);
        }
        raw
    }

    /// Wires: one, product (public), left, right.
    pub fn multiplier() -> Vec<u8> {
        file([4, 1, 0, 2], &[[&[(2, 1)], &[(3, 1)], &[(1, 1)]]])
    }

    #[test]
    fn reads_and_checks_a_multiplier() {
        let system = R1cs::parse(&multiplier()).expect("well formed");
        assert_eq!(
            (system.wires, system.publics(), system.constraints),
            (4, 1, 1)
        );
        let failing = |wires: [u64; 4]| {
            let wires = wires.map(Fr::from);
            system.products(&wires, 0).map(|p| p.first_failing())
        };
        assert_eq!(failing([1, 33, 3, 11]), Ok(None));
        assert_eq!(failing([1, 34, 3, 11]), Ok(Some(0)));
        assert!(system.products(&[Fr::from(1u64)], 0).is_err());
    }

    #[test]
    fn a_repeated_combination_is_stored_once_and_every_row_keeps_its_own_value() {
        let long: &[(u32, u64)] = &[(0, 2), (1, 3), (2, 5)];
        let other: &[(u32, u64)] = &[(0, 2), (1, 3), (2, 6)];
        let rows: [Row<'_>; 4] = [
            [long, long, &[(3, 1)]],
            [&[(3, 1)], &[], long],
            [other, long, other],
            [other, &long[..2], other],
        ];
        let system = R1cs::parse(&file([4, 1, 0, 2], &rows)).expect("well formed");
        assert_eq!(system.combinations.ends.len(), 8);
        let wires = [1u64, 10, 100, 1000];
        let found = system
            .products(&wires.map(Fr::from), 0)
            .expect("four wires");
        let term = |(wire, factor): &(u32, u64)| Fr::from(wires[*wire as usize] * factor);
        let side = |side: usize| rows.map(|row| row[side].iter().map(term).sum::<Fr>());
        assert_eq!([found.a, found.b, found.c], [0, 1, 2].map(side));
    }

    #[test]
    fn inputs_that_no_constraint_uses_have_no_wire() {
        assert!(R1cs::parse(&file([3, 1, 0, 3], &[[&[(2, 1)], &[(2, 1)], &[(1, 1)]]])).is_ok());
        assert!(R1cs::parse(&file([3, 1, 2, 0], &[[&[(2, 1)], &[(2, 1)], &[(1, 1)]]])).is_err());
    }

    #[test]
    fn empty_lists_of_custom_gates_are_nothing_and_gates_are_refused() {
        let with = |count: u32| {
            let mut raw = multiplier();
            raw[8] = 5;
            for kind in [4u32, 5] {
                raw.extend(kind.to_le_bytes());
                raw.extend(4u64.to_le_bytes());
                raw.extend(count.to_le_bytes());
            }
            raw
        };
        assert!(R1cs::parse(&with(0)).is_ok());
        assert!(R1cs::parse(&with(1)).is_err());
    }

    #[test]
    fn every_truncation_and_any_trailing_byte_is_refused() {
        let raw = multiplier();
        for end in 0..raw.len() {
            assert!(R1cs::parse(&raw[..end]).is_err(), "{end}");
        }
        let mut longer = raw;
        longer.push(0);
        assert!(R1cs::parse(&longer).is_err());
    }

    #[test]
    fn lying_headers_are_refused_without_allocation() {
        let raw = multiplier();
        // wires, outputs, inputs, private inputs, constraints; then the terms of the first row
        for place in [60, 64, 68, 72, 84, 100] {
            let mut lying = raw.clone();
            lying[place..place + 4].copy_from_slice(&u32::MAX.to_le_bytes());
            assert!(R1cs::parse(&lying).is_err(), "{place}");
        }
        assert!(R1cs::parse(&file([4, 1, 0, 2], &[])).is_err());
    }

    #[test]
    fn wires_and_coefficients_out_of_range_are_refused() {
        assert!(R1cs::parse(&file([4, 1, 0, 2], &[[&[(4, 1)], &[], &[]]])).is_err());
        let mut raw = multiplier();
        let coefficient = 12 + 12 + 64 + 12 + 8;
        raw[coefficient..coefficient + 32].copy_from_slice(&field::modulus_le());
        assert!(R1cs::parse(&raw).is_err());
    }
}
