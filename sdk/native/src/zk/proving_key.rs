//! A proving key as it lies on disk, and as the prover wants it.
//!
//! Bytes are arkworks' uncompressed form of `ProvingKey`: a compressed key would cost a square root
//! for each point, which is seconds for a circuit of some thousand rows. Reading checks that every
//! point is on its curve.

use ark_bn254::{Bn254, G1Affine, g1, g2};
use ark_ec::AffineRepr;
use ark_ec::short_weierstrass::{Affine, SWCurveConfig};
use ark_groth16::{ProvingKey, VerifyingKey};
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
    /// Over the private wires, then over the powers of tau: L and H, whose sums are only used
    /// together.
    pub l_h: Query<g1::Config>,
}

/// Writes a key.
pub fn serialize(key: &ProvingKey<Bn254>) -> Outcome<Vec<u8>> {
    let mut raw = Vec::with_capacity(key.uncompressed_size());
    key.serialize_uncompressed(&mut raw)
        .map_err(|_| Fault::input("proving key cannot be written"))?;
    Ok(raw)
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

/// The query of some lists, one after the other.
fn query<P: Endomorphism>(lists: &[&[u8]]) -> Outcome<Query<P>> {
    let size = Affine::<P>::generator().uncompressed_size();
    let mut query = Query::with_capacity(lists.iter().map(|list| list.len() / size).sum());
    for part in lists.iter().flat_map(|list| list.chunks(AT_A_TIME * size)) {
        query.extend(points(part)?);
    }
    Ok(query)
}

impl Bases {
    /// Reads a key; every length must be what the circuit asks for.
    pub fn parse(raw: &[u8], system: &R1cs, domain: usize) -> Outcome<Self> {
        let mut raw = Reader::new(NAME, raw);
        let vk = VerifyingKey {
            alpha_g1: single(&mut raw)?,
            beta_g2: single(&mut raw)?,
            gamma_g2: single(&mut raw)?,
            delta_g2: single(&mut raw)?,
            gamma_abc_g1: points(list::<g1::Config>(&mut raw, "IC", system.instance())?)?,
        };
        check_key(&vk, system.publics())?;
        // the prover needs neither beta, delta nor B in G1 (see `prover::randomized`)
        let _: (G1Affine, G1Affine) = (single(&mut raw)?, single(&mut raw)?);
        let mut g1s = |name, count| list::<g1::Config>(&mut raw, name, count);
        let (a, b_g1) = (g1s("A", system.wires)?, g1s("B in G1", system.wires)?);
        let b_g2 = list::<g2::Config>(&mut raw, "B in G2", system.wires)?;
        let h = list::<g1::Config>(&mut raw, "H", domain - 1)?;
        let l = list::<g1::Config>(&mut raw, "L", system.wires - system.instance())?;
        raw.end()?;
        points::<g1::Config>(b_g1)?;
        Ok(Self {
            vk: vk.into(),
            a: query(&[a])?,
            b_g2: query(&[b_g2])?,
            l_h: query(&[l, h])?,
        })
    }
}
