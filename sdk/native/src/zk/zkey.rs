//! Proving keys in snarkjs' `.zkey` v1 (Groth16), and proofs from them.
//!
//! Numbers of a zkey are little-endian and in Montgomery form, and coefficients are stored times
//! 2^512; the identity is a point of zeros. The file holds the matrices A and B and not C: the
//! prover takes A w times B w for C w, so a witness that breaks a row shows only in the proof,
//! which is verified before it is handed out.

use ark_bn254::{Bn254, Fq, Fr, G1Affine, G2Affine};
use ark_ec::short_weierstrass::Affine;
use ark_ff::{AdditiveGroup, BigInteger256, FftField, Field, PrimeField};
use ark_groth16::{Proof, VerifyingKey};
use rayon::join;

use super::blinding::Seed;
use super::field;
use super::montgomery::{G1_SIZE, G2_SIZE, g1, g2, g2_in_subgroup, limbs, list, modulus};
use super::msm::Query;
use super::points::check_key;
use super::prover::assemble;
use super::proving_key::{AT_A_TIME, Bases};
use super::quotient;
use super::r1cs::{MAX_CONSTRAINTS, MAX_WIRES, wires_fit};
use super::reader::Reader;
use super::scalars::Endomorphism;
use super::source::{Part, Source};
use crate::edge::{Fault, Kind, Outcome};

const NAME: &str = "zkey";
/// The number of Groth16 among snarkjs' protocols.
const GROTH16: u32 = 1;
/// Bytes of a coefficient: its matrix, row and wire, and its value.
const TERM: usize = 3 * 4 + field::SIZE;
/// Coefficients that are remembered while a key is read. Circuits use few, again and again.
const REMEMBERED: usize = 1 << 14;

/// One entry of a matrix.
struct Term {
    row: u32,
    wire: u32,
    /// An index into the coefficients.
    value: u32,
}

/// The matrices A and B.
#[derive(Default)]
struct Matrices {
    terms: [Vec<Term>; 2],
    coefficients: Vec<Fr>,
}

/// A zkey, checked.
pub struct Zkey {
    /// Number of wires, including wire 0, the constant one.
    pub wires: usize,
    /// Number of the matrices' rows, with the added ones, rounded up to a power of two.
    pub domain: usize,
    bases: Bases,
    matrices: Matrices,
}

/// What the header says.
struct Header {
    wires: usize,
    publics: usize,
    domain: usize,
    alpha_g1: G1Affine,
    beta_g2: G2Affine,
    gamma_g2: G2Affine,
    delta_g2: G2Affine,
}

impl Header {
    fn parse(raw: &mut Reader<'_>) -> Outcome<Self> {
        modulus::<Fq>(raw, "curve")?;
        modulus::<Fr>(raw, "scalar field")?;
        let (wires, publics, domain) = (raw.count()?, raw.count()?, raw.count()?);
        if wires > MAX_WIRES || domain > 2 * MAX_CONSTRAINTS {
            let text = format!("{wires} wires, {domain} rows");
            return Err(raw.fault_of(Kind::TooLarge, text));
        }
        if publics >= wires || publics >= domain || !domain.is_power_of_two() {
            let text = format!("{wires} wires, {publics} of them public, {domain} rows");
            return Err(raw.fault(text));
        }
        let (alpha_g1, _beta_g1) = (g1(raw)?, g1(raw)?);
        let (beta_g2, gamma_g2) = (g2_in_subgroup(raw)?, g2_in_subgroup(raw)?);
        let (_delta_g1, delta_g2) = (g1(raw)?, g2_in_subgroup(raw)?);
        Ok(Self {
            wires,
            publics,
            domain,
            alpha_g1,
            beta_g2,
            gamma_g2,
            delta_g2,
        })
    }
}

impl Matrices {
    /// Reads both matrices, each entry within the header's bounds.
    fn read(mut section: Part<'_>, header: &Header) -> Outcome<Self> {
        let count = section.read(4, |raw| raw.count())?;
        section.holds(count * TERM)?;
        let mut read = Self::default();
        let mut seen: Vec<Option<(BigInteger256, u32)>> = vec![None; REMEMBERED];
        while section.left() > 0 {
            section.read(section.left().min(AT_A_TIME * TERM), |raw| {
                while raw.left() > 0 {
                    read.push(raw, header, &mut seen)?;
                }
                Ok(())
            })?;
        }
        Ok(read)
    }

    fn push(
        &mut self,
        raw: &mut Reader<'_>,
        header: &Header,
        seen: &mut [Option<(BigInteger256, u32)>],
    ) -> Outcome<()> {
        let (matrix, row, wire) = (raw.count()?, raw.u32()?, raw.u32()?);
        if row as usize >= header.domain || wire as usize >= header.wires {
            return Err(raw.fault(format!("a coefficient at row {row}, wire {wire}")));
        }
        let Some(to) = self.terms.get_mut(matrix) else {
            return Err(raw.fault(format!("matrix {matrix}, expected 0 or 1")));
        };
        let stored = limbs::<Fr>(raw)?;
        let [lowest, ..] = stored.0;
        let mut spare = None;
        let slot = seen
            .get_mut(lowest as usize % REMEMBERED)
            .unwrap_or(&mut spare);
        let value = match slot {
            Some((same, value)) if *same == stored => *value,
            _ => {
                // it is stored times 2^512
                let once = Fr::new_unchecked(stored).into_bigint();
                self.coefficients.push(Fr::new_unchecked(once));
                slot.insert((stored, self.coefficients.len() as u32 - 1)).1
            }
        };
        to.push(Term { row, wire, value });
        Ok(())
    }

    /// A matrix times the wires. Bits need no multiplication.
    fn product(&self, terms: &[Term], wires: &[Fr], rows: usize) -> Vec<Fr> {
        let mut sums = vec![Fr::ZERO; rows];
        let mut add = |term: &Term| {
            let wire = wires
                .get(term.wire as usize)
                .filter(|wire| **wire != Fr::ZERO)?;
            let value = *self.coefficients.get(term.value as usize)?;
            *sums.get_mut(term.row as usize)? += if *wire == Fr::ONE {
                value
            } else {
                value * wire
            };
            Some(())
        };
        for term in terms {
            add(term);
        }
        sums
    }
}

/// Reads one point.
type Point<P> = fn(&mut Reader<'_>) -> Outcome<Affine<P>>;

/// Reads a section of exactly `count` points, and hands them out in parts.
fn points<P: Endomorphism>(
    (mut section, count): (Part<'_>, usize),
    (point, size): (Point<P>, usize),
    mut take: impl FnMut(Vec<Affine<P>>),
) -> Outcome<()> {
    section.holds(count * size)?;
    while section.left() > 0 {
        let bytes = section.left().min(AT_A_TIME * size);
        take(section.read(bytes, |raw| {
            list(
                Reader::new(NAME, raw.take(bytes)?),
                bytes / size,
                size,
                point,
            )
        })?);
    }
    Ok(())
}

/// The query of these sections, each with its number of points, for the scalars from `first_place` on.
fn query<P: Endomorphism>(
    first_place: usize,
    sections: &[(Part<'_>, usize)],
    (point, size): (Point<P>, usize),
) -> Outcome<Query<P>> {
    let room = sections.iter().map(|(section, _)| section.left() / size);
    let room = room.sum::<usize>().min(MAX_WIRES + 2 * MAX_CONSTRAINTS);
    let mut query = Query::new(first_place, room);
    for section in sections {
        points(*section, (point, size), |points| query.extend(points))?;
    }
    Ok(query)
}

impl Zkey {
    /// Reads a file that is in memory.
    pub fn parse(raw: &[u8]) -> Outcome<Self> {
        Self::read(Source::Bytes(raw))
    }

    /// Reads a whole file; every section has exactly the size that the header asks for.
    ///
    /// The list of contributions (section 10) is not read: that somebody contributed shows in
    /// delta.
    pub fn read(source: Source<'_>) -> Outcome<Self> {
        let sections = Part::new(NAME, source)?.sections(b"zkey", 1, 10)?;
        let mut protocol = sections.required(1)?;
        protocol.read(4, |raw| match raw.u32()? {
            GROTH16 => Ok(()),
            kind => Err(raw.fault(format!("protocol {kind}, expected 1 (Groth16)"))),
        })?;
        protocol.holds(0)?;
        let mut first = sections.required(2)?;
        let header = first.read(first.left().min(AT_A_TIME), Header::parse)?;
        let (wires, instance) = (header.wires, 1 + header.publics);
        let section = |kind, count| sections.required(kind).map(|part| (part, count));
        let of_g1: (Point<_>, _) = (g1, G1_SIZE);
        let mut gamma_abc_g1 = Vec::new();
        points(section(3, instance)?, of_g1, |some| {
            gamma_abc_g1.extend(some)
        })?;
        let vk = VerifyingKey {
            alpha_g1: header.alpha_g1,
            beta_g2: header.beta_g2,
            gamma_g2: header.gamma_g2,
            delta_g2: header.delta_g2,
            gamma_abc_g1,
        };
        check_key(&vk, header.publics)?;
        let bases = || -> Outcome<Bases> {
            points(section(6, wires)?, of_g1, drop)?; // B in G1, which the prover does not need
            let l_h = [section(8, wires - instance)?, section(9, header.domain)?];
            Ok(Bases {
                vk: vk.into(),
                a: query(0, &[section(5, wires)?], of_g1)?,
                b_g2: query(0, &[section(7, wires)?], (g2, G2_SIZE))?,
                l_h: query(instance, &l_h, of_g1)?,
            })
        };
        let (bases, matrices) = join(bases, || Matrices::read(sections.required(4)?, &header));
        Ok(Self {
            wires,
            domain: header.domain,
            bases: bases?,
            matrices: matrices?,
        })
    }

    /// The verifying key of the proofs.
    pub fn vk(&self) -> &VerifyingKey<Bn254> {
        &self.bases.vk.vk
    }

    /// Coefficients of both matrices.
    pub fn terms(&self) -> usize {
        self.matrices.terms.iter().map(Vec::len).sum()
    }

    /// A proof and its public inputs.
    pub fn prove(&self, wires: &[Fr], seed: Option<Seed>) -> Outcome<(Proof<Bn254>, Vec<Fr>)> {
        wires_fit(wires, self.wires)?;
        assemble(&self.bases, wires, seed, |_| self.quotient(wires))?.ok_or_else(|| {
            Fault::Proof("the witness breaks a constraint, or the zkey is damaged".to_owned())
        })
    }

    /// A w times B w less C w between the rows, at the odd powers of the root of twice as many.
    /// There the vanishing polynomial is constant, and the key's bases include that constant.
    fn quotient(&self, wires: &[Fr]) -> Option<Vec<Fr>> {
        let [a, b] = &self.matrices.terms;
        let product = |terms| self.matrices.product(terms, wires, self.domain);
        let (a, b) = join(|| product(a), || product(b));
        let c = a.iter().zip(&b).map(|(a, b)| *a * b).collect();
        let between = Fr::get_root_of_unity(2 * self.domain as u64)?;
        quotient::values([a, b, c], self.domain, between)
    }
}
