//! Adds a contribution to a key.

use ark_bn254::{Fr, G1Affine};
use ark_ec::CurveGroup;
use ark_ff::{Field, UniformRand};
use rand::rngs::OsRng;
use zeroize::Zeroizing;

use super::file::{Contribution, Key, MAX_CONTRIBUTIONS, g1s};
use super::scaling::scaled;
use super::transcript::{Transcript, challenge};
use super::verify::same_but_for_delta;
use crate::edge::{Fault, Outcome};
use crate::zk::montgomery::{G1_SIZE, g1, g2_in_subgroup, written};
use crate::zk::reader::Reader;

/// The key with one more contribution. The secret is wiped on return.
///
/// The caller must have verified the key: else a stranger chooses what is divided by the secret.
pub fn key(raw: &[u8], name: &[u8]) -> Outcome<Vec<u8>> {
    let old = Key::parse(raw)?;
    if name.len() > u8::MAX.into() || old.contributions.len() >= MAX_CONTRIBUTIONS {
        return Err(Fault::input(format!(
            "a key has room for {MAX_CONTRIBUTIONS} contributions, and for names of 255 bytes"
        )));
    }
    let x = Zeroizing::new(Fr::rand(&mut OsRng));
    let by = x.inverse().map(Zeroizing::new);
    let by = by.ok_or_else(|| Fault::input("the system's random numbers are zero"))?;
    let delta_g1 = written(&[(g1(&mut Reader::new("delta", old.delta_g1))? * *x).into_affine()]);
    let before = g2_in_subgroup(&mut Reader::new("delta", old.delta_g2))?;
    let after = (before * *x).into_affine();
    let divided = |name, raw: &[u8]| {
        let old = g1s(name, raw, raw.len() / G1_SIZE)?;
        let new = scaled(&old, &by);
        // the new key replaces the old one, so a fault of the machine must show now
        let holds = same_but_for_delta((&old, before), (&new, after));
        let fault = || Fault::input(format!("{name} were computed wrongly on this machine"));
        holds.then(|| written(&new)).ok_or_else(fault)
    };

    let mut earlier = Transcript::default();
    earlier.bytes(old.circuit_hash);
    old.contributions.iter().for_each(|link| earlier.add(link));
    let point = G1Affine::rand(&mut OsRng);
    let (s, s_x) = (&written(&[point]), &written(&[(point * *x).into_affine()]));
    let transcript = &earlier.next(s, s_x);
    let own = Contribution {
        delta: &delta_g1,
        s,
        s_x,
        r_x: &written(&[(challenge(transcript) * *x).into_affine()]),
        transcript,
        name,
        beacon: None,
    };
    let new = Key {
        delta_g1: &delta_g1,
        delta_g2: &written(&[after]),
        l: &divided("the points L", old.l)?,
        h: &divided("the points H", old.h)?,
        contributions: [&old.contributions[..], &[own]].concat(),
        ..old
    };
    Ok(new.serialize())
}
