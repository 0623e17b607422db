//! Keys and signatures of BIP 340, and keys derived from a seed (BIP 32), by libsecp256k1.

use std::sync::OnceLock;

use bitcoin::NetworkKind;
use bitcoin::bip32::{ChildNumber, Xpriv};
use bitcoin::secp256k1::ecdh::shared_secret_point;
use bitcoin::secp256k1::schnorr::Signature;
use bitcoin::secp256k1::{All, Keypair, Message, Parity, PublicKey, Scalar, Secp256k1};

use super::taproot::xonly;
use crate::edge::{Fault, Outcome};

/// Bytes of a compressed point.
const POINT: usize = 33;

/// The library's context, blinded once against timing and power analysis.
pub fn secp() -> &'static Secp256k1<All> {
    static CONTEXT: OnceLock<Secp256k1<All>> = OnceLock::new();
    CONTEXT.get_or_init(|| {
        let mut context = Secp256k1::new();
        context.seeded_randomize(&rand::random());
        context
    })
}

/// Converts a value to 32 bytes, or returns a fault that names it.
fn array(what: &str, value: &[u8]) -> Outcome<[u8; 32]> {
    let wrong = |_| Fault::input(format!("{what}: got {} bytes, expected 32", value.len()));
    value.try_into().map_err(wrong)
}

/// A number below the order of the curve.
fn scalar(value: &[u8]) -> Outcome<Scalar> {
    Scalar::from_be_bytes(array("tweak", value)?)
        .map_err(|_| Fault::input("tweak: not below the order"))
}

/// A secret key and its public key; overwritten when dropped.
pub struct Pair(Keypair);

impl Drop for Pair {
    fn drop(&mut self) {
        self.0.non_secure_erase();
    }
}

impl Pair {
    /// The pair of a secret of 32 bytes: not zero, below the order.
    pub fn new(secret: &[u8]) -> Outcome<Self> {
        Keypair::from_seckey_slice(secp(), secret)
            .map(Self)
            .map_err(|_| Fault::input("secret key: expected 32 bytes, not zero, below the order"))
    }

    /// The x-only public key.
    pub fn public(&self) -> [u8; 32] {
        self.0.x_only_public_key().0.serialize()
    }

    /// A signature over a digest; `random` goes into its nonce.
    pub fn sign(&self, digest: &[u8], random: &[u8]) -> Outcome<[u8; 64]> {
        let message = Message::from_digest(array("digest", digest)?);
        let random = array("random part", random)?;
        let signature = secp().sign_schnorr_with_aux_rand(&message, &self.0, &random);
        Ok(signature.serialize())
    }

    /// The pair of the output key P + tweak*G, P with even y.
    pub fn tweaked(&self, tweak: &[u8]) -> Outcome<Self> {
        self.0
            .add_xonly_tweak(secp(), &scalar(tweak)?)
            .map(Self)
            .map_err(|_| Fault::input("tweak: the sum is zero"))
    }

    /// The x coordinate of secret times P, P with even y (Diffie-Hellman).
    pub fn shared(&self, key: &[u8]) -> Outcome<Vec<u8>> {
        let key = xonly(key)?.public_key(Parity::Even);
        let point = shared_secret_point(&key, &self.0.secret_key());
        Ok(point.iter().copied().take(32).collect())
    }
}

/// Refuses a signature that does not verify for an x-only key and a digest.
pub fn verify(key: &[u8], digest: &[u8], signature: &[u8]) -> Outcome<()> {
    let key = xonly(key)?;
    let message = Message::from_digest(array("digest", digest)?);
    Signature::from_slice(signature)
        .and_then(|signature| secp().verify_schnorr(&signature, &message, &key))
        .map_err(|_| Fault::Signature)
}

/// The x-only key of P + tweak*G, P with even y.
pub fn tweaked(key: &[u8], tweak: &[u8]) -> Outcome<[u8; 32]> {
    let (sum, _) = xonly(key)?
        .add_tweak(secp(), &scalar(tweak)?)
        .map_err(|_| Fault::input("tweak: the sum is no point"))?;
    Ok(sum.serialize())
}

/// Refuses bytes that are not a sequence of compressed points on the curve.
pub fn check_points(points: &[u8]) -> Outcome<()> {
    for point in points.chunks(POINT) {
        if point.len() != POINT || PublicKey::from_slice(point).is_err() {
            return Err(Fault::input("not a point of the curve in 33 bytes"));
        }
    }
    Ok(())
}

/// The secrets of the first `count` children at a path below the master key of a seed.
pub fn derived(seed: &[u8], path: &[u32], count: u32) -> Outcome<Vec<[u8; 32]>> {
    let wrong = |_| Fault::input("seed: no key can be derived from it");
    let path: Vec<ChildNumber> = path.iter().copied().map(ChildNumber::from).collect();
    // The network only matters to a key's text form, which is never made.
    let parent = Xpriv::new_master(NetworkKind::Main, seed)
        .and_then(|master| master.derive_priv(secp(), &path))
        .map_err(wrong)?;
    let child = |index| {
        let child = parent.derive_priv(secp(), &[ChildNumber::from(index)]);
        child
            .map(|child| child.private_key.secret_bytes())
            .map_err(wrong)
    };
    (0..count).map(child).collect()
}
