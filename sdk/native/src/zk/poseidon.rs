//! Poseidon with circomlib's parameters, its constants derived by the Grain LFSR.
//!
//! The LFSR is defined in the Poseidon paper (ePrint 2019/458), appendix E, and in its reference
//! script `generate_parameters_grain.sage`. An 80-bit register is filled with the parameters,
//! stepped 160 times, and then yields bits in pairs of which the first says whether the second
//! counts. For round constants, numbers above the modulus are rejected; for the points of the
//! Cauchy matrix, they are reduced.

use std::sync::OnceLock;

use ark_bn254::Fr;
use ark_ff::{AdditiveGroup, Field, PrimeField, batch_inversion};

use super::sparse::{Matrix, Partial, dot, unrolled};
use crate::edge::{Fault, Outcome};

/// Rounds in which every element goes through the S-box.
pub const FULL_ROUNDS: usize = 8;
/// Rounds in which only the first element goes through the S-box, for t = 2 to 17 (circomlib's
/// table).
const PARTIAL_ROUNDS: [usize; 16] = [
    56, 57, 56, 60, 60, 63, 64, 63, 60, 66, 60, 65, 70, 60, 64, 68,
];
const FIELD_BITS: usize = 254;

/// What defines the permutation of one width.
pub struct Constants {
    /// Width of the state.
    pub t: usize,
    /// Number of partial rounds.
    pub partial: usize,
    /// The round constants: t for each round, in order.
    pub rounds: Vec<Fr>,
    /// The MDS matrix, row by row.
    pub mds: Vec<Fr>,
    /// The partial rounds in a faster form.
    sparse: Partial,
}

/// The register of the paper's appendix E.
struct Grain {
    state: u128,
    /// Bits of the output that were not read yet, in the lowest places. The oldest is the highest.
    ready: u128,
    /// How many bits `ready` has.
    left: u32,
}

impl Grain {
    const WIDTH: u32 = 80;
    /// Steps that are made at once. The highest tap is 62, so 18 new bits do not depend on each
    /// other.
    const STEPS: u32 = 16;

    fn new(t: usize, partial: usize) -> Self {
        // field kind (prime), S-box (a power), field bits, width, rounds, then thirty ones;
        // the first bit written is the first to leave the register
        let fields: [(u32, u128); 7] = [
            (2, 1),
            (4, 0),
            (12, FIELD_BITS as u128),
            (12, t as u128),
            (10, FULL_ROUNDS as u128),
            (10, partial as u128),
            (30, (1 << 30) - 1),
        ];
        let mut written = 0u128;
        for (width, value) in fields {
            written = (written << width) | value;
        }
        // bit i of `state` is the i-th oldest bit
        let mut grain = Self {
            state: written.reverse_bits() >> (128 - Self::WIDTH),
            ready: 0,
            left: 0,
        };
        for _ in 0..160 / Self::STEPS {
            grain.steps();
        }
        grain
    }

    /// Makes `STEPS` steps. Returns the new bits, of which the oldest is the lowest.
    fn steps(&mut self) -> u32 {
        let taps = [0, 13, 23, 38, 51, 62].iter();
        let new = taps.fold(0, |sum, tap| sum ^ (self.state >> tap)) & ((1 << Self::STEPS) - 1);
        self.state = (self.state >> Self::STEPS) | (new << (Self::WIDTH - Self::STEPS));
        new as u32
    }

    /// The next `count` bits of the output, at most 64, as a number whose highest bit is the oldest.
    fn bits(&mut self, count: u32) -> u64 {
        while self.left < count {
            let (new, mut kept, mut length) = (self.steps(), 0, 0);
            for pair in 0..Self::STEPS / 2 {
                // without a branch, which the processor would mispredict every second time
                let counts = (new >> (2 * pair)) & 1;
                kept = (kept << counts) | ((new >> (2 * pair + 1)) & counts);
                length += counts;
            }
            self.ready = (self.ready << length) | u128::from(kept);
            self.left += length;
        }
        self.left -= count;
        ((self.ready >> self.left) & ((1 << count) - 1)) as u64
    }

    /// A number of `FIELD_BITS` bits, most significant first, as limbs.
    fn number(&mut self) -> [u64; 4] {
        let mut limbs = [FIELD_BITS as u32 - 192, 64, 64, 64].map(|count| self.bits(count));
        limbs.reverse();
        limbs
    }

    fn element_by_rejection(&mut self) -> Fr {
        loop {
            if let Some(element) = Fr::from_bigint(ark_ff::BigInteger256::new(self.number())) {
                return element;
            }
        }
    }

    fn element_reduced(&mut self) -> Fr {
        let bytes: Vec<u8> = self.number().iter().flat_map(|x| x.to_le_bytes()).collect();
        Fr::from_le_bytes_mod_order(&bytes)
    }
}

/// The constants of the partial rounds.
fn inner(rounds: &[Fr], t: usize, partial: usize) -> &[Fr] {
    let first = t * FULL_ROUNDS / 2;
    rounds.get(first..first + t * partial).unwrap_or_default()
}

/// The partial rounds as linear functions of S-box outputs, for circuits (see `unrolled`).
pub fn functions(t: usize) -> Outcome<Matrix> {
    let known = constants(t)?;
    let inner = inner(&known.rounds, t, known.partial);
    Ok(unrolled(&known.mds, t, inner))
}

fn derive(t: usize, partial: usize) -> Outcome<Constants> {
    let mut grain = Grain::new(t, partial);
    let rounds: Vec<Fr> = (0..t * (FULL_ROUNDS + partial))
        .map(|_| grain.element_by_rejection())
        .collect();
    let xs: Vec<Fr> = (0..t).map(|_| grain.element_reduced()).collect();
    let ys: Vec<Fr> = (0..t).map(|_| grain.element_reduced()).collect();
    let singular = || Fault::input("poseidon: singular matrix");
    let sums = xs.iter().flat_map(|x| ys.iter().map(move |y| *x + y));
    let mut mds: Vec<Fr> = sums.collect();
    if mds.contains(&Fr::ZERO) {
        return Err(singular());
    }
    batch_inversion(&mut mds);
    let inner = inner(&rounds, t, partial);
    let sparse = Partial::derive(&mds, t, inner).ok_or_else(singular)?;
    Ok(Constants {
        t,
        partial,
        rounds,
        mds,
        sparse,
    })
}

/// The constants of width t, derived once.
pub fn constants(t: usize) -> Outcome<&'static Constants> {
    static DERIVED: [OnceLock<Outcome<Constants>>; 16] = [const { OnceLock::new() }; 16];
    let place = t.checked_sub(2);
    let slot = place.and_then(|p| Some((DERIVED.get(p)?, *PARTIAL_ROUNDS.get(p)?)));
    let (cell, partial) =
        slot.ok_or_else(|| Fault::input(format!("poseidon: got width {t}, expected 2 to 17")))?;
    cell.get_or_init(|| derive(t, partial))
        .as_ref()
        .map_err(Clone::clone)
}

fn fifth_power(element: &mut Fr) {
    let fourth = element.square().square();
    *element *= fourth;
}

/// Takes a state through full rounds with these constants.
fn full_rounds<'a>(known: &Constants, state: &mut Vec<Fr>, rounds: impl Iterator<Item = &'a [Fr]>) {
    for added in rounds {
        for (element, constant) in state.iter_mut().zip(added) {
            *element += constant;
            fifth_power(element);
        }
        *state = mixed(known, state);
    }
}

fn mixed(known: &Constants, state: &[Fr]) -> Vec<Fr> {
    known
        .mds
        .chunks_exact(known.t)
        .map(|row| dot(row, state))
        .collect()
}

/// The hash of 1 to 16 elements.
pub fn hash(inputs: &[Fr]) -> Outcome<Fr> {
    let known = constants(inputs.len() + 1)?;
    let mut state = vec![Fr::ZERO];
    state.extend_from_slice(inputs);
    let rounds = known.rounds.chunks_exact(known.t);
    full_rounds(known, &mut state, rounds.clone().take(FULL_ROUNDS / 2));
    known.sparse.apply(&mut state);
    let after = FULL_ROUNDS / 2 + known.partial;
    full_rounds(known, &mut state, rounds.skip(after));
    state
        .first()
        .copied()
        .ok_or_else(|| Fault::input("poseidon: empty state"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::str::FromStr;

    #[test]
    fn agrees_with_circomlib() {
        // circomlib's test/poseidoncircuit.js
        let two = hash(&[1u64, 2].map(Fr::from));
        let expected =
            "7853200120776062878684798364095072458815029376092732009249414926327459813530";
        assert_eq!(two, Ok(Fr::from_str(expected).unwrap_or_default()));
        let four = hash(&[1u64, 2, 3, 4].map(Fr::from));
        let expected =
            "18821383157269793795438455681495246036402687001665670618754263018637548127333";
        assert_eq!(four, Ok(Fr::from_str(expected).unwrap_or_default()));
    }

    /// The hash as the paper defines it: every round with the whole matrix.
    fn plainly(inputs: &[Fr]) -> Outcome<Fr> {
        let known = constants(inputs.len() + 1)?;
        let mut state = vec![Fr::ZERO];
        state.extend_from_slice(inputs);
        let partial = (FULL_ROUNDS / 2)..(FULL_ROUNDS / 2 + known.partial);
        for (round, added) in known.rounds.chunks_exact(known.t).enumerate() {
            for (element, constant) in state.iter_mut().zip(added) {
                *element += constant;
            }
            let touched = if partial.contains(&round) { 1 } else { known.t };
            state.iter_mut().take(touched).for_each(fifth_power);
            state = mixed(known, &state);
        }
        Ok(state.first().copied().unwrap_or_default())
    }

    #[test]
    fn the_quick_way_is_the_plain_way_at_every_width() {
        for width in 1..=16u64 {
            for seed in 0..3 {
                let value = |n: u64| Fr::from(seed * 1_000 + n).square() - Fr::from(seed);
                let inputs: Vec<Fr> = (0..width).map(value).collect();
                assert_eq!(hash(&inputs), plainly(&inputs), "{width} {seed}");
            }
        }
    }

    #[test]
    fn widths_outside_the_table_are_refused() {
        assert!(hash(&[]).is_err());
        assert!(hash(&[Fr::ZERO; 17]).is_err());
        assert!(constants(0).is_err());
        assert!(constants(1).is_err());
        assert!(constants(18).is_err());
        assert_eq!(
            constants(17).map(|c| (c.rounds.len(), c.mds.len())),
            Ok((76 * 17, 289))
        );
    }
}
