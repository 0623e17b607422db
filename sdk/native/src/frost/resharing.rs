//! Resharing: the members who hold a key deal their shares to the next members.
//!
//! Each dealer deals its plain share. The factor of a share in the sum depends on who else deals,
//! so the receivers multiply the shares by their factors, once they agree on the dealers.

use std::collections::BTreeSet;

use k256::elliptic_curve::Field;
use k256::{ProjectivePoint, Scalar};
use rand::rngs::OsRng;
use zeroize::Zeroizing;

use super::dealt::Dealt;
use super::group::{BySeat, Group, blame, fault, identifier};
use super::polynomial::{POINT, encoded, place, points, scalar, weights};
use super::sealing::{Keys, OVERHEAD, is_open, seal};
use super::signing::Share;
use crate::edge::{Fault, Outcome};

/// Bytes of a sealed packet: one scalar.
const PACKET: usize = 32 + OVERHEAD;

/// Refuses a quorum of 0, or of more than all members.
fn check_quorum(quorum: u16, members: usize) -> Outcome<()> {
    if (1..=members).contains(&usize::from(quorum)) {
        return Ok(());
    }
    let text = format!("quorum {quorum}: expected 1 to {members}, the number of members");
    Err(Fault::Input(text))
}

/// A dealer's message to all new members: commitments to a polynomial that begins with the dealer's
/// share, then a sealed packet for each new member, by rising seats. `firsts` has the keys to seal
/// to.
pub fn deal(share: &Share, firsts: &BySeat, quorum: u16, session: &[u8]) -> Outcome<Vec<u8>> {
    check_quorum(quorum, firsts.len())?;
    let secret = Zeroizing::new(share.key.signing_share().serialize());
    let mut polynomial = Zeroizing::new(Vec::with_capacity(usize::from(quorum)));
    polynomial.push(scalar(&secret).ok_or_else(|| Fault::input("no share"))?);
    polynomial.extend((1..quorum).map(|_| Scalar::random(&mut OsRng)));
    let commitments: Vec<_> = polynomial
        .iter()
        .map(|one| ProjectivePoint::GENERATOR * one)
        .collect();
    let mut dealt = encoded(&commitments);
    for (&to, key) in firsts {
        identifier(to)?;
        if is_open(key) {
            return Err(blame(to, "its first package is malformed"));
        }
        let part = polynomial
            .iter()
            .rev()
            .fold(Scalar::ZERO, |sum, one| sum * place(to) + one);
        let part = Zeroizing::new(part.to_bytes());
        dealt.extend(seal(key, session, share.seat(), to, &part)?);
    }
    Ok(dealt)
}

/// One new member's part.
pub struct Resharing {
    seat: u16,
    /// The group that holds the key until now.
    group: Group,
    members: BTreeSet<u16>,
    quorum: u16,
    keys: Keys,
}

impl Resharing {
    /// Draws a key to seal to, for this ceremony alone.
    pub fn new(seat: u16, group: Group, listed: &[u16], quorum: u16) -> Outcome<Self> {
        check_quorum(quorum, listed.len())?;
        let members: BTreeSet<u16> = listed.iter().copied().collect();
        if members.len() != listed.len() || members.contains(&0) || !members.contains(&seat) {
            let text =
                format!("new members {listed:?}: expected seats from 1, each once, with {seat}");
            return Err(Fault::Input(text));
        }
        let keys = Keys::draw()?;
        Ok(Self {
            seat,
            group,
            members,
            quorum,
            keys,
        })
    }

    /// The first package, for all dealers: the key to seal to.
    pub fn first(&self) -> Vec<u8> {
        self.keys.public.clone()
    }

    /// Opens this member's packet from a dealer, and checks that the dealer deals its own share.
    pub fn read(&self, dealer: u16, dealt: &[u8], session: &[u8]) -> Outcome<Dealt> {
        let Some(held) = self
            .group
            .public
            .verifying_shares()
            .get(&identifier(dealer)?)
        else {
            return Err(Fault::Input(format!(
                "seat {dealer} has no share of this key"
            )));
        };
        let size = POINT * usize::from(self.quorum);
        let (commitments, packets) = dealt.split_at_checked(size).unwrap_or_default();
        if packets.len() != PACKET * self.members.len() {
            let (quorum, members) = (self.quorum, self.members.len());
            let text = format!("expected {quorum} coefficients and packets for {members} members");
            return Err(blame(dealer, &text));
        }
        if !commitments.starts_with(&held.serialize().map_err(fault)?) {
            return Err(blame(dealer, "what it deals is not its share"));
        }
        let own = self.members.iter().position(|&member| member == self.seat);
        let packet = own.and_then(|own| packets.chunks(PACKET).nth(own));
        let part = self
            .keys
            .open(session, dealer, self.seat, packet.unwrap_or_default());
        points(commitments)
            .zip(part.ok())
            .and_then(|(coefficients, part)| Dealt::checked(coefficients, &part, self.seat))
            .ok_or_else(|| blame(dealer, "its packet or its commitments do not hold"))
    }

    /// This member's share of the same key, from the messages of the agreed dealers.
    pub fn finish(&self, dealings: &BySeat, session: &[u8]) -> Outcome<Share> {
        if dealings.len() < usize::from(self.group.quorum) {
            let (dealers, quorum) = (dealings.len(), self.group.quorum);
            let text = format!("{dealers} dealers, expected at least {quorum}");
            return Err(Fault::Input(text));
        }
        let places: Vec<Scalar> = dealings.keys().map(|&dealer| place(dealer)).collect();
        let mut sum = Dealt {
            coefficients: vec![ProjectivePoint::IDENTITY; usize::from(self.quorum)],
            part: Zeroizing::new(Scalar::ZERO),
        };
        for ((&dealer, dealt), weight) in dealings.iter().zip(weights(&places, Scalar::ZERO)?) {
            sum.add(&self.read(dealer, dealt, session)?, weight);
        }
        let (key, public) = sum.packages(self.seat, self.members.iter().copied())?;
        if public.verifying_key() != self.group.public.verifying_key() {
            return Err(Fault::input("what was dealt adds up to another key"));
        }
        Ok(Share::new(key, Group::of(self.quorum, public)))
    }
}
