//! A proving key as it lies on disk, and as the prover wants it.
//!
//! There are two forms. arkworks' `ProvingKey` has H over the powers of tau, and is only read. Our
//! setup writes `RowKey`, with H over the rows in use (`row_quotient.rs`).
//!
//! Both are in arkworks' uncompressed encoding: a compressed key would cost a square root for each
//! point, which is seconds for a circuit of some thousand rows. Reading checks that every point is
//! on its curve.

use ark_bn254::{Bn254, G1Affine, G2Affine, g1, g2};
use ark_ec::AffineRepr;
use ark_ec::short_weierstrass::{Affine, SWCurveConfig};
use ark_groth16::VerifyingKey;
use ark_serialize::{CanonicalDeserialize, CanonicalSerialize, Compress, Validate};
use rayon::prelude::*;

use super::msm::Query;
use super::points::check_key;
use super::prepared_key::PreparedKey;
use super::r1cs::R1cs;
use super::reader::Reader;
use super::scalars::Endomorphism;
use crate::edge::{Fault, Kind, Outcome};

const NAME: &str = "proving key";
/// The start of a `RowKey`. arkworks' key starts with a coordinate, and as a number these bytes are
/// above the modulus. So no key of one form can be read as the other.
const ROW_KEY_TAG: &[u8; 32] = b"grail/groth16/proving-key/by-row";
/// Points that one task of the thread pool checks.
pub const POINTS_PER_TASK: usize = 64;
/// Points that are read at a time: few enough to stay in the cache until they are converted.
pub const AT_A_TIME: usize = 1 << 13;

/// A proving key for one circuit, checked.
pub struct Bases {
    /// The prepared verifying key.
    pub vk: PreparedKey,
    /// Over all wires.
    pub a: Query<g1::Config>,
    /// Over all wires.
    pub b_g2: Query<g2::Config>,
    /// Over all wires, then over the quotient's scalars: L and H, whose sums are only used together.
    pub l_h: Query<g1::Config>,
}

/// Which scalars the bases of H belong to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// The quotient's coefficients.
    Powers,
    /// Those of `row_quotient::scalars`.
    Rows,
}

/// A key from our setup. It is stored as `ROW_KEY_TAG` and these fields, in this order.
#[derive(Clone, CanonicalSerialize)]
pub struct RowKey {
    /// The same as in arkworks' key.
    pub vk: VerifyingKey<Bn254>,
    /// A point for each wire, as in arkworks' key.
    pub a: Vec<G1Affine>,
    /// A point for each wire, as in arkworks' key.
    pub b_g2: Vec<G2Affine>,
    /// A point for each row in use.
    pub h: Vec<G1Affine>,
    /// A point for each wire, also for the constant and the public ones.
    pub l: Vec<G1Affine>,
}

impl RowKey {
    /// Writes the key.
    pub fn serialize(&self) -> Outcome<Vec<u8>> {
        let mut raw = Vec::with_capacity(ROW_KEY_TAG.len() + self.uncompressed_size());
        raw.extend(ROW_KEY_TAG);
        self.serialize_uncompressed(&mut raw)
            .map_err(|_| Fault::input("proving key cannot be written"))?;
        Ok(raw)
    }
}

fn refused() -> Fault {
    Fault::decode(
        Kind::DecodeError,
        format!("{NAME}: a point is not in its group"),
    )
}

fn single<P: AffineRepr>(raw: &mut Reader<'_>) -> Outcome<P> {
    let bytes = raw.take(P::generator().uncompressed_size())?;
    P::deserialize_with_mode(bytes, Compress::No, Validate::Yes).map_err(|_| refused())
}

/// Reads one of many points, and checks that it is on its curve. In G2 a check of the subgroup
/// would cost far more than all else. So the prover checks only the one point that it computes from
/// all these points (G1 has no other subgroup).
fn on_curve<P: SWCurveConfig>(raw: &[u8]) -> Outcome<Affine<P>> {
    let point = Affine::<P>::deserialize_with_mode(raw, Compress::No, Validate::No);
    point.ok().filter(Affine::is_on_curve).ok_or_else(refused)
}

/// A list of exactly `expected` points, not yet read.
fn list<'a, P: SWCurveConfig>(
    raw: &mut Reader<'a>,
    name: &str,
    expected: usize,
) -> Outcome<&'a [u8]> {
    let count = raw.u64()?;
    if count != expected as u64 {
        return Err(raw.fault(format!(
            "{count} points of {name}, the circuit wants {expected}"
        )));
    }
    raw.take_many(expected, Affine::<P>::generator().uncompressed_size())
}

/// The points of a list.
fn points<P: SWCurveConfig>(list: &[u8]) -> Outcome<Vec<Affine<P>>> {
    list.par_chunks_exact(Affine::<P>::generator().uncompressed_size())
        .with_min_len(POINTS_PER_TASK)
        .map(on_curve)
        .collect()
}

/// The query of some lists, one after the other, for the scalars from `first_place` on.
fn query<P: Endomorphism>(first_place: usize, lists: &[&[u8]]) -> Outcome<Query<P>> {
    let size = Affine::<P>::generator().uncompressed_size();
    let mut query = Query::new(
        first_place,
        lists.iter().map(|list| list.len() / size).sum(),
    );
    for part in lists.iter().flat_map(|list| list.chunks(AT_A_TIME * size)) {
        query.extend(points(part)?);
    }
    Ok(query)
}

/// Reads a key of either form; every length must be what the circuit asks for.
pub fn parse(raw: &[u8], system: &R1cs) -> Outcome<(Bases, Form)> {
    let (wires, instance) = (system.wires, system.instance());
    let (form, raw, h_points, first_in_l) = match raw.strip_prefix(ROW_KEY_TAG) {
        Some(rest) => (Form::Rows, rest, system.rows_in_use(), 0),
        None => (Form::Powers, raw, system.domain_size() - 1, instance),
    };
    let mut raw = Reader::new(NAME, raw);
    let vk = VerifyingKey {
        alpha_g1: single(&mut raw)?,
        beta_g2: single(&mut raw)?,
        gamma_g2: single(&mut raw)?,
        delta_g2: single(&mut raw)?,
        gamma_abc_g1: points(list::<g1::Config>(&mut raw, "IC", instance)?)?,
    };
    check_key(&vk, system.publics())?;
    // only arkworks' key has beta, delta and B in G1, which `prover::randomized` does not need
    if form == Form::Powers {
        let _: (G1Affine, G1Affine) = (single(&mut raw)?, single(&mut raw)?);
    }
    let a = list::<g1::Config>(&mut raw, "A", wires)?;
    if form == Form::Powers {
        points::<g1::Config>(list::<g1::Config>(&mut raw, "B in G1", wires)?)?;
    }
    let b_g2 = list::<g2::Config>(&mut raw, "B in G2", wires)?;
    let h = list::<g1::Config>(&mut raw, "H", h_points)?;
    let l = list::<g1::Config>(&mut raw, "L", wires - first_in_l)?;
    raw.end()?;
    let bases = Bases {
        vk: vk.into(),
        a: query(0, &[a])?,
        b_g2: query(0, &[b_g2])?,
        l_h: query(first_in_l, &[l, h])?,
    };
    Ok((bases, form))
}
