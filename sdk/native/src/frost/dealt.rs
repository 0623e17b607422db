//! The parts that dealers give to one member, and the share that is their sum.

use frost_secp256k1_tr::VerifyingKey;
use frost_secp256k1_tr::keys::{KeyPackage, PublicKeyPackage, SigningShare, VerifyingShare};
use k256::{ProjectivePoint, Scalar};
use zeroize::Zeroizing;

use super::group::{fault, identifier};
use super::polynomial::{committed, encoded, scalar};
use crate::edge::Outcome;

/// One dealer's polynomial: the public commitments to it, and its value for one member.
#[derive(Clone)]
pub struct Dealt {
    pub coefficients: Vec<ProjectivePoint>,
    pub part: Zeroizing<Scalar>,
}

impl Dealt {
    /// The part of this seat, if it fits the dealer's commitments.
    pub fn checked(coefficients: Vec<ProjectivePoint>, part: &[u8], seat: u16) -> Option<Self> {
        let part = Zeroizing::new(scalar(part)?);
        let holds = ProjectivePoint::GENERATOR * *part == committed(&coefficients, seat);
        holds.then_some(Self { coefficients, part })
    }

    /// Adds another dealer's polynomial, times `weight`.
    pub fn add(&mut self, other: &Self, weight: Scalar) {
        *self.part += *other.part * weight;
        for (sum, one) in self.coefficients.iter_mut().zip(&other.coefficients) {
            *sum += if weight == Scalar::ONE {
                *one
            } else {
                one * &weight
            };
        }
    }

    /// The share of this seat among these members, in the types that the crate signs with.
    pub fn packages(
        &self,
        seat: u16,
        members: impl IntoIterator<Item = u16>,
    ) -> Outcome<(KeyPackage, PublicKeyPackage)> {
        let quorum = u16::try_from(self.coefficients.len()).unwrap_or(u16::MAX);
        let key = encoded(self.coefficients.get(..1).unwrap_or_default());
        let key = VerifyingKey::deserialize(&key).map_err(fault)?;
        let verifying = |seat| {
            let share = encoded(&[committed(&self.coefficients, seat)]);
            VerifyingShare::deserialize(&share).map_err(fault)
        };
        let shares = members
            .into_iter()
            .map(|member| Ok((identifier(member)?, verifying(member)?)))
            .collect::<Outcome<_>>()?;
        let share = Zeroizing::new(self.part.to_bytes());
        let share = SigningShare::deserialize(&share).map_err(fault)?;
        Ok((
            KeyPackage::new(identifier(seat)?, share, verifying(seat)?, key, quorum),
            PublicKeyPackage::new(shares, key, Some(quorum)),
        ))
    }
}
