//! What links are made of, by itself: the tests put published vectors to it (`tests/published`).
//!
//!     x25519 SECRET PUBLIC           what both ends share
//!     hkdf KEY INPUT                 Noise's three outputs
//!     seal KEY NONCE DATA MESSAGE    the message sealed, and its tag
//!     open KEY NONCE DATA SEALED     the message, or `refused`
//!
//! A question is a line of its input, an answer a line of its output, and all is in hex.

use std::error::Error;
use std::io::stdin;

use chacha20poly1305::aead::AeadInOut;
use chacha20poly1305::{ChaCha20Poly1305, KeyInit, Nonce, Tag};
use hex_conservative::{DisplayHex, decode_to_vec};
use snow::params::{DHChoice, HashChoice};
use snow::resolvers::{CryptoResolver, DefaultResolver};

type Answer<T> = Result<T, Box<dyn Error>>;

fn x25519(secret: &[u8], public: &[u8]) -> Answer<String> {
    let curve = DefaultResolver.resolve_dh(&DHChoice::Curve25519);
    let mut curve = curve.ok_or("no X25519")?;
    curve.set(secret);
    let mut shared = vec![0; curve.dh_len()];
    curve.dh(public, &mut shared)?;
    Ok(shared.to_lower_hex_string())
}

fn hkdf(key: &[u8], input: &[u8]) -> Answer<String> {
    let hash = DefaultResolver.resolve_hash(&HashChoice::SHA256);
    let mut hash = hash.ok_or("no SHA-256")?;
    let [mut one, mut two, mut three] = [[0; 32]; 3];
    hash.hkdf(key, input, 3, &mut one, &mut two, &mut three);
    Ok([one, two, three].concat().to_lower_hex_string())
}

/// The crate behind snow's cipher, which itself makes its nonces of a count: four zeros, then that.
fn cipher(key: &[u8], nonce: &[u8]) -> Answer<(ChaCha20Poly1305, Nonce)> {
    let (key, nonce): ([u8; 32], [u8; 12]) = (key.try_into()?, nonce.try_into()?);
    Ok((ChaCha20Poly1305::new(&key.into()), nonce.into()))
}

fn seal(key: &[u8], nonce: &[u8], data: &[u8], message: &[u8]) -> Answer<String> {
    let (cipher, nonce) = cipher(key, nonce)?;
    let mut text = message.to_vec();
    let tag = cipher.encrypt_inout_detached(&nonce, data, text.as_mut_slice().into());
    text.extend(tag.map_err(|_| "too long to be sealed")?);
    Ok(text.to_lower_hex_string())
}

fn open(key: &[u8], nonce: &[u8], data: &[u8], sealed: &[u8]) -> Answer<String> {
    let (cipher, nonce) = cipher(key, nonce)?;
    let (text, tag) = sealed.split_last_chunk::<16>().ok_or("no tag")?;
    let mut text = text.to_vec();
    let opened =
        cipher.decrypt_inout_detached(&nonce, data, text.as_mut_slice().into(), &Tag::from(*tag));
    Ok(opened.map_or("refused".into(), |()| text.to_lower_hex_string()))
}

fn answer(question: &str) -> Answer<String> {
    let (name, rest) = question.split_once(' ').ok_or("nothing is asked")?;
    let bytes: Result<Vec<_>, _> = rest.split(' ').map(decode_to_vec).collect();
    let bytes = bytes?;
    let bytes: Vec<&[u8]> = bytes.iter().map(Vec::as_slice).collect();
    match (name, bytes.as_slice()) {
        ("x25519", [secret, public]) => x25519(secret, public),
        ("hkdf", [key, input]) => hkdf(key, input),
        ("seal", [key, nonce, data, message]) => seal(key, nonce, data, message),
        ("open", [key, nonce, data, sealed]) => open(key, nonce, data, sealed),
        _ => Err("no such question".into()),
    }
}

fn main() -> Answer<()> {
    for question in stdin().lines() {
        println!("{}", answer(&question?)?);
    }
    Ok(())
}
