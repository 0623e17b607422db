//! Signs in two rounds (RFC 9591), for the taproot output whose internal key is a group's.

use std::collections::BTreeMap;

use bitcoin::hashes::Hash;
use bitcoin::key::TapTweak;
use bitcoin::secp256k1::{Message, schnorr};
use bitcoin::taproot::TapNodeHash;
use frost_core::round1::Nonce;
use frost_core::{CheaterDetection, aggregate_custom, verify_signature_share};
use frost_secp256k1_tr::keys::{EvenY, KeyPackage, PublicKeyPackage, SigningShare, Tweak};
use frost_secp256k1_tr::round1::{NonceCommitment, SigningCommitments, SigningNonces};
use frost_secp256k1_tr::round2::{SignatureShare, sign_with_tweak};
use frost_secp256k1_tr::{Identifier, SigningKey, SigningPackage, VerifyingKey};
use rand::rngs::OsRng;
use zeroize::Zeroizing;

use super::group::{BySeat, Group, blame, fault, identifier, seat};
use crate::bitcoin::{keys::secp, taproot::xonly};
use crate::edge::{Fault, Outcome};

/// Bytes of a commitment to one nonce; each member has two.
const COMMITMENT: usize = 33;

/// Bytes of a nonce; each signature takes two.
const NONCE: usize = 32;

/// Two nonces; empty once they are used. The crate's own type may stay in memory, this type is
/// overwritten.
pub type Nonces = Zeroizing<Vec<u8>>;

/// One member's share of the group's key.
pub struct Share {
    pub key: KeyPackage,
    pub group: Group,
}

impl Share {
    /// The share of a ceremony's result.
    pub fn new(key: KeyPackage, group: Group) -> Self {
        let key = key.into_even_y(None);
        Self { key, group }
    }

    /// A group of one member, which the crate's ceremonies do not make.
    pub fn alone() -> Outcome<Self> {
        let (id, secret) = (identifier(1)?, SigningKey::new(&mut OsRng));
        let key = VerifyingKey::from(&secret);
        let share = SigningShare::deserialize(&secret.serialize()).map_err(fault)?;
        let shares = BTreeMap::from([(id, share.into())]);
        Ok(Self::new(
            KeyPackage::new(id, share, share.into(), key, 1),
            Group::of(1, PublicKeyPackage::new(shares, key, Some(1))),
        ))
    }

    /// The share's secret half.
    pub fn secret(&self) -> Vec<u8> {
        self.key.signing_share().serialize()
    }

    /// Restores the share of a seat in a group from its secret half.
    pub fn restored(at: u16, secret: &[u8], group: Group) -> Outcome<Self> {
        group.check()?;
        let (id, share) = (
            identifier(at)?,
            SigningShare::deserialize(secret).map_err(fault)?,
        );
        if group.public.verifying_shares().get(&id) != Some(&share.into()) {
            return Err(Fault::input("share: not the one of this seat and group"));
        }
        let key = *group.public.verifying_key();
        Ok(Self::new(
            KeyPackage::new(id, share, share.into(), key, group.quorum),
            group,
        ))
    }

    /// The seat of the member whose share it is.
    pub fn seat(&self) -> u16 {
        seat(self.key.identifier())
    }

    /// Draws nonces, and returns them with the commitments to them. The share is mixed in, in case
    /// the system's generator repeats itself.
    pub fn commit(&self) -> Outcome<(Nonces, Vec<u8>)> {
        let nonces = SigningNonces::new(self.key.signing_share(), &mut OsRng);
        let mut secret = Zeroizing::new(Vec::with_capacity(2 * NONCE));
        for nonce in [nonces.hiding(), nonces.binding()] {
            secret.extend_from_slice(&Zeroizing::new(nonce.serialize()));
        }
        let both = [
            nonces.commitments().hiding(),
            nonces.commitments().binding(),
        ];
        let both = both.map(|one| one.serialize().map_err(fault));
        let commitments = both.into_iter().collect::<Outcome<Vec<_>>>()?.concat();
        Ok((secret, commitments))
    }

    /// This member's signature share. The nonces are used up, even after a fault.
    pub fn sign(
        &self,
        nonces: Nonces,
        commitments: &BySeat,
        digest: &[u8],
        root: &[u8],
    ) -> Outcome<Vec<u8>> {
        let (hiding, binding) = nonces
            .split_at_checked(NONCE)
            .ok_or_else(|| Fault::input("nonces: used already; commit anew"))?;
        let nonces = SigningNonces::from_nonces(
            Nonce::deserialize(hiding).map_err(fault)?,
            Nonce::deserialize(binding).map_err(fault)?,
        );
        let package = package(&self.group, commitments, digest)?;
        let share = sign_with_tweak(&package, &nonces, &self.key, branch(root)?).map_err(fault)?;
        Ok(share.serialize())
    }
}

/// The root of the output's script tree; `None` if it has none.
fn branch(root: &[u8]) -> Outcome<Option<&[u8]>> {
    match root.len() {
        0 => Ok(None),
        32 => Ok(Some(root)),
        size => Err(Fault::Input(format!(
            "Merkle root: got {size} bytes, expected 32 or none"
        ))),
    }
}

/// What all signers agree on: who they are, their commitments, the digest.
fn package(group: &Group, commitments: &BySeat, digest: &[u8]) -> Outcome<SigningPackage> {
    if digest.len() != 32 {
        let text = format!("digest: got {} bytes, expected 32", digest.len());
        return Err(Fault::Input(text));
    }
    if commitments.len() < usize::from(group.quorum) {
        let (found, quorum) = (commitments.len(), group.quorum);
        let text = format!("commitments of {found} members, expected at least {quorum}");
        return Err(Fault::Input(text));
    }
    let mut all = BTreeMap::new();
    for (&seat, both) in commitments {
        let commitment = both
            .split_at_checked(COMMITMENT)
            .and_then(|(hiding, binding)| {
                let hiding = NonceCommitment::deserialize(hiding).ok()?;
                let binding = NonceCommitment::deserialize(binding).ok()?;
                Some(SigningCommitments::new(hiding, binding))
            })
            .ok_or_else(|| blame(seat, "its commitments are malformed"))?;
        all.insert(member(group, seat)?, commitment);
    }
    Ok(SigningPackage::new(all, digest))
}

fn member(group: &Group, seat: u16) -> Outcome<Identifier> {
    let id = identifier(seat)?;
    if group.public.verifying_shares().contains_key(&id) {
        return Ok(id);
    }
    Err(Fault::Input(format!(
        "seat {seat} has no share of this key"
    )))
}

fn read_share(seat: u16, share: &[u8]) -> Outcome<SignatureShare> {
    SignatureShare::deserialize(share).map_err(|_| blame(seat, "its signature share is malformed"))
}

/// Refuses a signature share that is not this member's.
pub fn check_share(
    group: &Group,
    seat: u16,
    share: &[u8],
    commitments: &BySeat,
    digest: &[u8],
    root: &[u8],
) -> Outcome<()> {
    let package = package(group, commitments, digest)?;
    let id = member(group, seat)?;
    if package.signing_commitment(&id).is_none() {
        return Err(Fault::Input(format!("seat {seat} has no commitments here")));
    }
    let share = read_share(seat, share)?;
    let tweaked = group.public.clone().tweak(branch(root)?);
    let public = tweaked.verifying_shares().get(&id);
    let public = public.ok_or_else(|| Fault::input("no such member"))?;
    verify_signature_share(id, public, &share, &package, tweaked.verifying_key()).map_err(fault)
}

/// The signature for the output that BIP 341 makes of the group's key and this root.
pub fn aggregate(
    group: &Group,
    shares: &BySeat,
    commitments: &BySeat,
    digest: &[u8],
    root: &[u8],
) -> Outcome<Vec<u8>> {
    let package = package(group, commitments, digest)?;
    if !shares.keys().eq(commitments.keys()) {
        let (got, expected): (Vec<_>, Vec<_>) =
            (shares.keys().collect(), commitments.keys().collect());
        let text = format!("signature shares of seats {got:?}, commitments of {expected:?}");
        return Err(Fault::Input(text));
    }
    let shares = shares
        .iter()
        .map(|(&seat, share)| Ok((identifier(seat)?, read_share(seat, share)?)))
        .collect::<Outcome<_>>()?;
    let tweaked = group.public.clone().tweak(branch(root)?);
    let signature = aggregate_custom(&package, &shares, &tweaked, CheaterDetection::AllCheaters)
        .and_then(|signature| signature.serialize())
        .map_err(fault)?;
    check_signature(group, &signature, digest, root)?;
    Ok(signature)
}

/// Verifies the signature as Bitcoin's nodes do, by libsecp256k1, for an output key computed here
/// anew.
fn check_signature(group: &Group, signature: &[u8], digest: &[u8], root: &[u8]) -> Outcome<()> {
    let (_, key, _) = group.fields()?;
    let root = match root {
        [] => None,
        root => {
            Some(TapNodeHash::from_slice(root).map_err(|error| Fault::input(error.to_string()))?)
        }
    };
    let (output, _) = xonly(&key)?.tap_tweak(secp(), root);
    let wrong = |_| Fault::Part(vec![], "the signature does not verify".to_owned());
    let message = Message::from_digest_slice(digest).map_err(wrong)?;
    let signature = schnorr::Signature::from_slice(signature).map_err(wrong)?;
    secp()
        .verify_schnorr(&signature, &message, &output.to_x_only_public_key())
        .map_err(wrong)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_word_refuses_a_signature_for_another_output() {
        let (share, digest, root) = (Share::alone().unwrap(), [1; 32], [2; 32]);
        let (nonces, commitments) = share.commit().unwrap();
        let listed = BySeat::from([(1, commitments)]);
        let part = share.sign(nonces, &listed, &digest, &root).unwrap();
        let parts = BySeat::from([(1, part)]);
        let signature = aggregate(&share.group, &parts, &listed, &digest, &root).unwrap();
        let check = |root: &[u8], digest: &[u8]| {
            check_signature(&share.group, &signature, digest, root).is_ok()
        };
        assert!(check(&root, &digest));
        assert!(!check(&[], &digest) && !check(&[3; 32], &digest) && !check(&root, &[3; 32]));
        assert!(check_signature(&share.group, &[0; 64], &digest, &root).is_err());
    }
}
