//! Threshold decryption: each member of a quorum multiplies a message's point by the member's
//! share.
//!
//! The sender has proved that he knows the point's secret e, and the caller must have checked that
//! proof. So the sender could compute each member's part himself, as e times the member's verifying
//! share, and the parts tell him nothing new about the group's key. Each part comes with a proof
//! (Chaum and Pedersen, CRYPTO 1992) that its factor is the secret behind the member's verifying
//! share.

use bitcoin::hashes::{Hash, HashEngine, sha256t_hash_newtype};
use k256::elliptic_curve::ops::Reduce;
use k256::{ProjectivePoint, Scalar, U256};
use rand::RngCore;
use rand::rngs::OsRng;
use zeroize::Zeroizing;

use super::group::{BySeat, Group, blame, fault, identifier};
use super::polynomial::{POINT, encoded, place, points, reach, scalar};
use super::signing::Share;
use crate::edge::{Fault, Outcome};

/// Bytes of a part: a point, and the proof's two numbers.
const PART: usize = POINT + 64;

sha256t_hash_newtype! {
    struct ChallengeTag = hash_str("grail/part/1");
    /// The challenge that a proof answers.
    struct Challenge(_);
    struct NonceTag = hash_str("grail/part/nonce/1");
    /// The secret nonce of a proof.
    struct Nonce(_);
}

/// What a proof is about: the point, the member and its verifying share, the context.
struct Statement<'a> {
    context: &'a [u8],
    group: &'a Group,
    seat: u16,
    verifying: ProjectivePoint,
    base: ProjectivePoint,
}

impl<'a> Statement<'a> {
    /// `base` is an x-only point, taken with an even y.
    fn new(group: &'a Group, seat: u16, base: &[u8], context: &'a [u8]) -> Outcome<Self> {
        let share = group.public.verifying_shares().get(&identifier(seat)?);
        let share =
            share.ok_or_else(|| Fault::input(format!("seat {seat} has no share of this key")))?;
        Ok(Self {
            context,
            group,
            seat,
            verifying: one_point(&share.serialize().map_err(fault)?)?,
            base: one_point(&[&[2], base].concat())?,
        })
    }

    /// The challenge: a hash of all that the proof is about.
    fn challenge(&self, part: ProjectivePoint, nonces: [ProjectivePoint; 2]) -> Outcome<Scalar> {
        let mut engine = Challenge::engine();
        engine.input(
            &self
                .group
                .public
                .verifying_key()
                .serialize()
                .map_err(fault)?,
        );
        engine.input(&self.group.quorum.to_le_bytes());
        engine.input(&self.seat.to_le_bytes());
        let [first, second] = nonces;
        engine.input(&encoded(&[self.verifying, self.base, part, first, second]));
        engine.input(self.context);
        Ok(reduced(Challenge::from_engine(engine).to_byte_array()))
    }
}

fn reduced(bytes: [u8; 32]) -> Scalar {
    <Scalar as Reduce<U256>>::reduce_bytes(&bytes.into())
}

fn one_point(encoded: &[u8]) -> Outcome<ProjectivePoint> {
    let found = if encoded.len() == POINT {
        points(encoded)
    } else {
        None
    };
    found
        .and_then(|found| found.first().copied())
        .ok_or_else(|| Fault::input("not 32 bytes of a point on the curve"))
}

impl Share {
    /// This member's part for a point, with a proof that the part is this member's.
    pub fn part(&self, base: &[u8], context: &[u8]) -> Outcome<Vec<u8>> {
        let secret = Zeroizing::new(self.secret());
        let about = Statement::new(&self.group, self.seat(), base, context)?;
        // The nonce is made from random numbers of the system and from all inputs, in case the
        // random numbers repeat themselves.
        let mut random = Zeroizing::new([0; 32]);
        OsRng.fill_bytes(&mut *random);
        let mut engine = Nonce::engine();
        for input in [&random[..], &secret, base, context] {
            engine.input(input);
        }
        let nonce = Zeroizing::new(reduced(Nonce::from_engine(engine).to_byte_array()));
        let secret = Zeroizing::new(scalar(&secret).ok_or_else(|| Fault::input("no share"))?);
        let part = about.base * *secret;
        let challenge = about.challenge(
            part,
            [ProjectivePoint::GENERATOR * *nonce, about.base * *nonce],
        )?;
        let answer = *nonce + challenge * *secret;
        let proof = [challenge.to_bytes(), answer.to_bytes()].concat();
        Ok([encoded(&[part]), proof].concat())
    }
}

/// Refuses a part that is not this member's for this point.
pub fn check(group: &Group, seat: u16, base: &[u8], context: &[u8], part: &[u8]) -> Outcome<()> {
    let about = Statement::new(group, seat, base, context)?;
    let wrong = || blame(seat, "its part does not hold");
    let (point, proof) = part.split_at_checked(POINT).ok_or_else(wrong)?;
    let (challenge, answer) = proof.split_at_checked(32).ok_or_else(wrong)?;
    let point = one_point(point).map_err(|_| wrong())?;
    let challenge = scalar(challenge).ok_or_else(wrong)?;
    let answer = scalar(answer).ok_or_else(wrong)?;
    let nonces = [
        ProjectivePoint::GENERATOR * answer - about.verifying * challenge,
        about.base * answer - point * challenge,
    ];
    if about.challenge(point, nonces)? == challenge {
        return Ok(());
    }
    Err(wrong())
}

/// The x coordinate of the point times the group's secret, from parts that were checked.
pub fn joined(group: &Group, parts: &BySeat) -> Outcome<Vec<u8>> {
    if parts.len() < usize::from(group.quorum) {
        let (found, quorum) = (parts.len(), group.quorum);
        let text = format!("parts of {found} members, expected at least {quorum}");
        return Err(Fault::Input(text));
    }
    let mut known = Vec::with_capacity(parts.len());
    for (&seat, part) in parts {
        if part.len() != PART {
            return Err(blame(seat, "its part is malformed"));
        }
        let point = part.get(..POINT).unwrap_or_default();
        known.push((place(seat), one_point(point)?));
    }
    let whole = reach(&known, Scalar::ZERO)?;
    Ok(encoded(&[whole]).into_iter().skip(1).collect())
}
