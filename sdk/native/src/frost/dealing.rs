//! One member's part in a key generation: everybody deals to everybody, and nobody ever has the
//! key.

use std::collections::BTreeMap;

use frost_secp256k1_tr::Signature;
use frost_secp256k1_tr::keys::dkg::{self, round1};
use frost_secp256k1_tr::keys::{Tweak, VerifiableSecretSharingCommitment};
use k256::{ProjectivePoint, Scalar};
use rand::rngs::OsRng;
use zeroize::Zeroizing;

use super::dealt::Dealt;
use super::group::{BySeat, Group, blame, fault, identifier, seat};
use super::polynomial::{POINT, points};
use super::sealing::{Keys, is_open, seal};
use super::signing::Share;
use crate::edge::{Fault, Outcome};

/// Bytes of a proof of knowledge.
const PROOF: usize = 64;

enum Stage {
    /// No value of the polynomial was given away.
    Begun(round1::SecretPackage),
    /// The others have their packets.
    Dealt {
        own: Dealt,
        others: BTreeMap<u16, Vec<ProjectivePoint>>,
        session: Vec<u8>,
    },
    /// The share is made.
    Over,
}

/// One member's part.
pub struct Dealing {
    seat: u16,
    members: u16,
    quorum: u16,
    /// What all others get: commitments, proof of knowledge, the key to seal to.
    pub first: Vec<u8>,
    keys: Keys,
    stage: Stage,
}

impl Dealing {
    /// Draws a polynomial and a key to seal to, new for each ceremony.
    pub fn new(seat: u16, members: u16, quorum: u16) -> Outcome<Self> {
        if !(1..=members).contains(&seat) {
            let text = format!("seat {seat}: expected 1 to {members}");
            return Err(Fault::Input(text));
        }
        if !(2..=members).contains(&quorum) {
            let text = format!("quorum {quorum}: expected 2 to {members}, the number of members");
            return Err(Fault::Input(text));
        }
        let (secret, package) =
            dkg::part1(identifier(seat)?, members, quorum, OsRng).map_err(fault)?;
        let keys = Keys::draw()?;
        let first = [
            package.commitment().serialize_whole().map_err(fault)?,
            package.proof_of_knowledge().serialize().map_err(fault)?,
            keys.public.clone(),
        ]
        .concat();
        Ok(Self {
            seat,
            members,
            quorum,
            first,
            keys,
            stage: Stage::Begun(secret),
        })
    }

    /// Refuses a map whose seats are not exactly those of the other members.
    fn others(&self, what: &str, given: &BySeat) -> Outcome<()> {
        let expected = (1..=self.members).filter(|&seat| seat != self.seat);
        if expected.eq(given.keys().copied()) {
            return Ok(());
        }
        let (members, own) = (self.members, self.seat);
        let seats: Vec<&u16> = given.keys().collect();
        let text = format!("{what} of seats {seats:?}: expected 1 to {members} without {own}");
        Err(Fault::Input(text))
    }

    /// A sealed packet for each other member. This works only once: a caller who could repeat it
    /// with other keys to seal to would collect enough values to compute the polynomial.
    pub fn deal(&mut self, firsts: &BySeat, session: &[u8]) -> Outcome<BySeat> {
        let Stage::Begun(secret) = &self.stage else {
            return Err(Fault::input("this member has dealt already"));
        };
        self.others("first packages", firsts)?;
        let (mut packages, mut keys) = (BTreeMap::new(), BTreeMap::new());
        let mut others = BTreeMap::new();
        for (&seat, first) in firsts {
            let (package, coefficients, key) = read_first(first, self.quorum)
                .ok_or_else(|| blame(seat, "its first package is malformed"))?;
            packages.insert(identifier(seat)?, package);
            others.insert(seat, coefficients);
            keys.insert(seat, key);
        }
        let (secret, packets) = dkg::part2(secret.clone(), &packages).map_err(fault)?;
        let sealed = packets
            .iter()
            .map(|(id, packet)| {
                let to = seat(id);
                let key = keys.get(&to).ok_or_else(|| blame(to, "it has no key"))?;
                let plain = packet.signing_share().serialize();
                Ok((to, seal(key, session, self.seat, to, &plain)?))
            })
            .collect::<Outcome<BySeat>>()?;
        let own = read_first(&self.first, self.quorum).map(|(_, coefficients, _)| coefficients);
        self.stage = Stage::Dealt {
            own: Dealt {
                coefficients: own.unwrap_or_default(),
                part: Zeroizing::new(secret.secret_share()),
            },
            others,
            session: session.to_vec(),
        };
        Ok(sealed)
    }

    /// The share, from the packets of all others. After an invalid packet it may be tried again.
    pub fn finish(&mut self, packets: &BySeat) -> Outcome<Share> {
        let Stage::Dealt {
            own,
            others,
            session,
        } = &self.stage
        else {
            return Err(Fault::input("a share comes once, after dealing"));
        };
        self.others("packets", packets)?;
        let mut sum = own.clone();
        for (&from, coefficients) in others {
            let packet = packets.get(&from).map_or(&[][..], Vec::as_slice);
            let part = self.keys.open(session, from, self.seat, packet).ok();
            let dealt = part
                .and_then(|part| Dealt::checked(coefficients.clone(), &part, self.seat))
                .ok_or_else(|| blame(from, "its packet does not hold"))?;
            sum.add(&dealt, Scalar::ONE);
        }
        let (key, public) = sum.packages(self.seat, 1..=self.members)?;
        // The sum is tweaked like a taproot output without scripts, so that no member can hide a
        // script in the group's key.
        let (key, public) = (key.tweak::<&[u8]>(None), public.tweak::<&[u8]>(None));
        let share = Share::new(key, Group::of(self.quorum, public));
        self.stage = Stage::Over;
        Ok(share)
    }
}

/// A first package: commitments with their proof, the commitments as points, the key to seal to.
type First = (round1::Package, Vec<ProjectivePoint>, Vec<u8>);

/// Reads a first package of exactly `quorum` coefficients: one more would raise the threshold for
/// all.
fn read_first(first: &[u8], quorum: u16) -> Option<First> {
    let (commitment, rest) = first.split_at_checked(POINT * usize::from(quorum))?;
    let (proof, key) = rest.split_at_checked(PROOF)?;
    if is_open(key) {
        return None;
    }
    let coefficients = points(commitment)?;
    let commitment = VerifiableSecretSharingCommitment::deserialize_whole(commitment).ok()?;
    let package = round1::Package::new(commitment, Signature::deserialize(proof).ok()?);
    Some((package, coefficients, key.to_vec()))
}
