//! Powers of tau in snarkjs' `.ptau` v1: the result of a ceremony of many parties, which is phase 1
//! of every Groth16 setup up to its size.
//!
//! `check` tests that the points are powers of one tau, also those times alpha and beta, and that
//! the points for phase 2 are the same powers in the Lagrange basis. Contributions are counted, not
//! verified.

use ark_bn254::{Fq, Fr, G1Affine, G2Affine};
use ark_ec::AffineRepr;
use ark_ec::short_weierstrass::Affine;
use ark_ff::{AdditiveGroup, Field};
use ark_poly::{EvaluationDomain, Radix2EvaluationDomain};

use super::montgomery::{G1_SIZE, G2_SIZE, g1, g2, g2_in_subgroup, list, modulus, written};
use super::r1cs::MAX_CONSTRAINTS;
use super::reader::{Reader, required};
use super::scalars::Endomorphism;
use super::weights::{all_in_g2, same_pairing, weighted, weights};
use crate::edge::{Fault, Kind, Outcome};

const NAME: &str = "powers of tau";
/// The sections of phase 2: the powers of tau in both groups, those times alpha, those times beta.
const LAGRANGE: [usize; 4] = [12, 13, 14, 15];
/// The fewest bytes of a contribution: its points, hashes, kind and length of parameters.
const CONTRIBUTION: usize = 9 * G1_SIZE + 5 * G2_SIZE + 216 + 64 + 8;

/// The points of phase 2: for each size 1, 2, 4, ... those of the Lagrange basis, one after
/// another.
struct Lagrange {
    tau_g1: Vec<G1Affine>,
    tau_g2: Vec<G2Affine>,
    alpha_g1: Vec<G1Affine>,
    beta_g1: Vec<G1Affine>,
}

/// A file of powers of tau.
pub struct Ptau {
    /// The file serves circuits of up to 2^power constraints.
    pub power: usize,
    /// The power of the ceremony that this file was cut from.
    pub ceremony_power: usize,
    /// How many contributions the file lists.
    pub contributions: usize,
    tau_g1: Vec<G1Affine>,
    tau_g2: Vec<G2Affine>,
    alpha_g1: Vec<G1Affine>,
    beta_g1: Vec<G1Affine>,
    beta_g2: G2Affine,
    lagrange: Option<Lagrange>,
    /// The 64 bytes after the last power that was read.
    after_powers: Vec<u8>,
}

/// The points for a domain of n rows.
pub struct Basis<'a> {
    /// The Lagrange basis at tau, in G1.
    pub tau_g1: &'a [G1Affine],
    /// The same in G2.
    pub tau_g2: &'a [G2Affine],
    /// The same in G1, times alpha.
    pub alpha_g1: &'a [G1Affine],
    /// The same in G1, times beta.
    pub beta_g1: &'a [G1Affine],
    /// The Lagrange basis of 2 n rows.
    pub twice: &'a [G1Affine],
    /// The first 2 n - 1 powers of tau.
    pub powers: &'a [G1Affine],
    /// The 64 bytes that follow these powers in the file, even where their section has ended.
    pub after_powers: Vec<u8>,
    /// Alpha in G1.
    pub alpha: G1Affine,
    /// Beta in G1.
    pub beta: G1Affine,
    /// Beta in G2.
    pub beta_in_g2: G2Affine,
}

/// The bytes of the first `wanted` points of a section, which must have exactly `count`.
fn first<'a>(
    mut section: Reader<'a>,
    [wanted, count]: [usize; 2],
    size: usize,
) -> Outcome<&'a [u8]> {
    let raw = section.take_many(wanted, size)?;
    section.take_many(count - wanted, size)?;
    section.end().map(|()| raw)
}

/// The points of the Lagrange basis of this size.
fn block<T>(blocks: &[T], size: usize) -> Option<&[T]> {
    blocks.get(size - 1..2 * size - 1)
}

fn fault(text: impl AsRef<str>) -> Fault {
    Reader::new(NAME, &[]).fault(text)
}

impl Ptau {
    /// Reads a whole file; every section has exactly the size that the header asks for.
    pub fn parse(raw: &[u8]) -> Outcome<Self> {
        Self::parse_up_to(raw, usize::MAX)
    }

    /// As `parse`, but reads only the points for circuits of up to 2^most rows.
    pub fn parse_up_to(raw: &[u8], most: usize) -> Outcome<Self> {
        let mut sections = Reader::new(NAME, raw).sections(b"ptau", 1, 15)?;
        let mut header = required(NAME, &mut sections, 1)?;
        modulus::<Fq>(&mut header, "curve")?;
        let (power, ceremony_power) = (header.count()?, header.count()?);
        header.end()?;
        if power > MAX_CONSTRAINTS.ilog2() as usize {
            return Err(header.fault_of(Kind::TooLarge, format!("power {power}")));
        }
        if power == 0 || power > ceremony_power {
            let text = format!("power {power} of a ceremony of power {ceremony_power}");
            return Err(header.fault(text));
        }
        let sizes = [1usize << power.min(most.max(1)), 1 << power];
        let [twice, four_times] = [2, 4].map(|times| sizes.map(|size| times * size - 1));
        let g1s = |raw: &[u8]| list(Reader::new(NAME, raw), raw.len() / G1_SIZE, G1_SIZE, g1);
        let g2s = |raw: &[u8]| list(Reader::new(NAME, raw), raw.len() / G2_SIZE, G2_SIZE, g2);
        let mut part =
            |kind, counts, size| first(required(NAME, &mut sections, kind)?, counts, size);
        let powers = part(2, twice, G1_SIZE)?;
        let (tau_g1, alpha_g1) = (g1s(powers)?, g1s(part(4, sizes, G1_SIZE)?)?);
        let (beta_g1, tau_g2) = (
            g1s(part(5, sizes, G1_SIZE)?)?,
            g2s(part(3, sizes, G2_SIZE)?)?,
        );
        let end = powers.as_ptr_range().end.addr() - raw.as_ptr().addr();
        let after_powers = raw.iter().skip(end).take(G1_SIZE).copied().collect();
        let mut beta = required(NAME, &mut sections, 6)?;
        let beta_g2 = g2_in_subgroup(&mut beta)?;
        beta.end()?;
        let mut listed = required(NAME, &mut sections, 7)?;
        let contributions = listed.count()?;
        if contributions > listed.left() / CONTRIBUTION {
            let text = format!("says {contributions} contributions");
            return Err(listed.fault_of(Kind::Truncated, text));
        }
        let there = |kind: &usize| sections.get(*kind).is_some_and(Option::is_some);
        let lagrange = if LAGRANGE.iter().any(there) {
            let mut part =
                |kind, counts, size| first(required(NAME, &mut sections, kind)?, counts, size);
            // G1 has twice as many powers of tau, so their section has a block of one more size.
            Some(Lagrange {
                tau_g1: g1s(part(12, four_times, G1_SIZE)?)?,
                tau_g2: g2s(part(13, twice, G2_SIZE)?)?,
                alpha_g1: g1s(part(14, twice, G1_SIZE)?)?,
                beta_g1: g1s(part(15, twice, G1_SIZE)?)?,
            })
        } else {
            None
        };
        Ok(Self {
            power,
            ceremony_power,
            contributions,
            tau_g1,
            tau_g2,
            alpha_g1,
            beta_g1,
            beta_g2,
            lagrange,
            after_powers,
        })
    }

    /// The points for a domain of this size, which is a power of two.
    pub fn basis(&self, size: usize) -> Outcome<Basis<'_>> {
        let basis = || {
            let found = self.lagrange.as_ref()?;
            let next = self.tau_g1.get(2 * size - 1..2 * size);
            Some(Basis {
                tau_g1: block(&found.tau_g1, size)?,
                tau_g2: block(&found.tau_g2, size)?,
                alpha_g1: block(&found.alpha_g1, size)?,
                beta_g1: block(&found.beta_g1, size)?,
                twice: block(&found.tau_g1, 2 * size)?,
                powers: self.tau_g1.get(..2 * size - 1)?,
                after_powers: next.map_or_else(|| self.after_powers.clone(), written),
                alpha: *self.alpha_g1.first()?,
                beta: *self.beta_g1.first()?,
                beta_in_g2: self.beta_g2,
            })
        };
        basis().ok_or_else(|| Fault::input(format!("{NAME}: not prepared for {size} rows")))
    }

    /// Whether the points that a setup needs are there.
    pub fn prepared(&self) -> bool {
        self.lagrange.is_some()
    }

    /// Refuses points that are not made of one tau, alpha and beta. Checks equations over random
    /// sums; a false file passes each of them with a chance of 2^-126.
    pub fn check(&self) -> Outcome<()> {
        let (one, two) = (G1Affine::generator(), G2Affine::generator());
        if self.tau_g1.first() != Some(&one) || self.tau_g2.first() != Some(&two) {
            return Err(fault("the powers do not begin with the generators"));
        }
        let (Some(tau_g1), Some(tau_g2)) = (self.tau_g1.get(1), self.tau_g2.get(1)) else {
            return Err(fault("no first power"));
        };
        if *tau_g1 == one {
            return Err(fault("tau is one: nobody contributed"));
        }
        let firsts = [self.alpha_g1.first(), self.beta_g1.first(), Some(tau_g1)];
        if firsts.iter().flatten().any(|point| point.is_zero()) {
            return Err(fault("a secret is zero"));
        }
        let in_basis_g2 = self.lagrange.as_ref().map(|found| found.tau_g2.as_slice());
        if !all_in_g2(&[&self.tau_g2, in_basis_g2.unwrap_or_default()].concat()) {
            return Err(fault("a point is not in its group"));
        }
        for (name, powers) in [
            ("tau in G1", &self.tau_g1),
            ("alpha times tau", &self.alpha_g1),
            ("beta times tau", &self.beta_g1),
        ] {
            let (low, high) = shifted(powers);
            same_ratio(low, *tau_g2, high, two, &format!("the powers of {name}"))?;
        }
        let (low, high) = shifted(&self.tau_g2);
        same_ratio(*tau_g1, low, one, high, "the powers of tau in G2")?;
        if let Some(beta_g1) = self.beta_g1.first() {
            same_ratio(*beta_g1, two, one, self.beta_g2, "beta in both groups")?;
        }
        let Some(found) = &self.lagrange else {
            return Ok(());
        };
        let powers = [
            &self.tau_g1[..],
            &[self.last_power(&found.tau_g1, *tau_g2)?],
        ]
        .concat();
        in_basis(&found.tau_g1, &powers, "tau in G1")?;
        in_basis(&found.tau_g2, &self.tau_g2, "tau in G2")?;
        in_basis(&found.alpha_g1, &self.alpha_g1, "alpha times tau")?;
        in_basis(&found.beta_g1, &self.beta_g1, "beta times tau")
    }

    /// The last block in G1 depends on one power more than the file has. Returns that power.
    ///
    /// snarkjs takes the identity for it, and a file that was cut has the true one. Any other point
    /// is refused, since phase 2 would divide it by delta (threat Z9).
    fn last_power(&self, blocks: &[G1Affine], tau_g2: G2Affine) -> Outcome<G1Affine> {
        let size = self.tau_g1.len() + 1;
        let step = domain(size)?.group_gen_inv;
        let values = std::iter::successors(Some(Fr::ONE), |value| Some(step * value));
        let values: Vec<Fr> = values.take(size).collect();
        let power = weighted(block(blocks, size).unwrap_or_default(), &values);
        let before = self.tau_g1.last().copied().unwrap_or_default();
        if power.is_zero() || same_pairing(before, tau_g2, power, G2Affine::generator()) {
            return Ok(power);
        }
        Err(fault("the points for phase 2 are not those of tau in G1"))
    }
}

fn domain(size: usize) -> Outcome<Radix2EvaluationDomain<Fr>> {
    Radix2EvaluationDomain::new(size).ok_or_else(|| fault(format!("a block of {size} points")))
}

/// A random sum of all points but the last, and the same sum one place on.
fn shifted<P: Endomorphism>(points: &[Affine<P>]) -> (Affine<P>, Affine<P>) {
    let high = points.get(1..).unwrap_or_default();
    let weights = weights(high.len());
    (weighted(points, &weights), weighted(high, &weights))
}

/// Refuses unless e(a, b) = e(c, d).
fn same_ratio(a: G1Affine, b: G2Affine, c: G1Affine, d: G2Affine, what: &str) -> Outcome<()> {
    if same_pairing(a, b, c, d) {
        return Ok(());
    }
    Err(fault(format!("{what} are not of one secret")))
}

/// Refuses unless each block of 1, 2, 4, ... points is that many powers in the Lagrange basis.
///
/// sum r_j L_j(tau) = sum c_i tau^i, where c are the coefficients of the polynomial with the values
/// r on the domain. One equation is the sum of those of all blocks.
fn in_basis<P: Endomorphism>(
    blocks: &[Affine<P>],
    powers: &[Affine<P>],
    what: &str,
) -> Outcome<()> {
    let values = weights(blocks.len());
    let mut coefficients = vec![Fr::ZERO; powers.len()];
    let mut size = 1;
    while let Some(own) = block(&values, size) {
        for (sum, part) in coefficients.iter_mut().zip(domain(size)?.ifft(own)) {
            *sum += part;
        }
        size *= 2;
    }
    if weighted(blocks, &values) == weighted(powers, &coefficients) {
        return Ok(());
    }
    Err(fault(format!(
        "the points for phase 2 are not those of {what}"
    )))
}
