//! Transactions, keys, taproot, addresses and PSBTs by rust-bitcoin; script verdicts by Bitcoin
//! Core's own interpreter (libbitcoinconsensus).

pub(crate) mod address;
mod consensus;
pub(crate) mod keys;
pub(crate) mod psbt;
mod sighash;
pub(crate) mod taproot;
pub(crate) mod transaction;

use ::bitcoin::hashes::{Hash as _, sha256d};
use pyo3::prelude::*;
use pyo3::pybacked::PyBackedBytes;

use crate::edge::outside;

/// A previous output as Python hands it over: satoshi and scriptPubKey.
type Prevout = (u64, PyBackedBytes);

/// SHA-256 twice. It keeps the GIL: releasing it would take longer than the hash of a header.
#[pyfunction]
fn hash256(data: &[u8]) -> [u8; 32] {
    sha256d::Hash::hash(data).to_byte_array()
}

/// Version, inputs, outputs, lock time, txid, weight.
#[pyfunction]
fn tx_parse(py: Python<'_>, raw: &[u8]) -> PyResult<transaction::Fields> {
    outside(py, || transaction::fields(raw))
}

/// The signature hashes of BIP 341 of some inputs: each for the key path, or for a leaf (BIP 342).
#[pyfunction]
fn sighash_taproot(
    py: Python<'_>,
    raw: &[u8],
    prevouts: Vec<Prevout>,
    spends: Vec<(usize, Option<[u8; 32]>)>,
    sighash_type: u8,
) -> PyResult<Vec<[u8; 32]>> {
    outside(py, || {
        sighash::taproot(raw, &prevouts, &spends, sighash_type)
    })
}

/// The signature hash of BIP 143 for a P2WPKH input.
#[pyfunction]
fn sighash_p2wpkh(
    py: Python<'_>,
    raw: &[u8],
    prevout: Prevout,
    index: usize,
    sighash_type: u8,
) -> PyResult<[u8; 32]> {
    outside(py, || sighash::p2wpkh(raw, &prevout, index, sighash_type))
}

/// Output key, parity, Merkle root (empty without leaves), and per leaf its hash and control block.
///
/// Leaves are (depth, leaf version, script) in the order of the tree, left to right.
#[pyfunction]
fn taproot_output(
    py: Python<'_>,
    internal_key: &[u8],
    leaves: Vec<(u8, u8, PyBackedBytes)>,
) -> PyResult<taproot::Output> {
    outside(py, || taproot::output(internal_key, &leaves))
}

/// Refuses a leaf and a control block that do not lead to the key of an output's script.
#[pyfunction]
fn taproot_check_leaf(
    py: Python<'_>,
    output: &[u8],
    script: &[u8],
    control_block: &[u8],
) -> PyResult<()> {
    outside(py, || taproot::check_leaf(output, script, control_block))
}

/// Refuses bytes that are no x-only public key (BIP 340).
#[pyfunction]
fn xonly_check(py: Python<'_>, key: &[u8]) -> PyResult<()> {
    outside(py, || taproot::xonly(key).map(|_| ()))
}

/// A secret key with its public key. Its repr shows neither, and it is overwritten when dropped.
#[pyclass(frozen)]
struct SigningKey(keys::Pair);

#[pymethods]
impl SigningKey {
    #[new]
    fn new(py: Python<'_>, secret: &[u8]) -> PyResult<Self> {
        outside(py, || keys::Pair::new(secret)).map(Self)
    }

    /// The x-only public key.
    fn public(&self) -> [u8; 32] {
        self.0.public()
    }

    /// A signature over a digest of 32 bytes; 32 random bytes go into its nonce (BIP 340).
    fn sign(&self, py: Python<'_>, digest: &[u8], random: &[u8]) -> PyResult<[u8; 64]> {
        outside(py, || self.0.sign(digest, random))
    }

    /// The x coordinate of the secret times an x-only key.
    fn shared(&self, py: Python<'_>, key: &[u8]) -> PyResult<Vec<u8>> {
        outside(py, || self.0.shared(key))
    }

    /// The key of the taproot output with this tweak (BIP 341).
    fn tweaked(&self, py: Python<'_>, tweak: &[u8]) -> PyResult<Self> {
        outside(py, || self.0.tweaked(tweak)).map(Self)
    }
}

/// Refuses a signature that does not verify for an x-only key and a digest (BIP 340).
#[pyfunction]
fn schnorr_verify(py: Python<'_>, key: &[u8], digest: &[u8], signature: &[u8]) -> PyResult<()> {
    outside(py, || keys::verify(key, digest, signature))
}

/// The x-only key of P + tweak*G, P with even y (BIP 341).
#[pyfunction]
fn xonly_tweaked(py: Python<'_>, key: &[u8], tweak: &[u8]) -> PyResult<[u8; 32]> {
    outside(py, || keys::tweaked(key, tweak))
}

/// Refuses bytes that are not a sequence of compressed points on the curve.
#[pyfunction]
fn points_check(py: Python<'_>, points: &[u8]) -> PyResult<()> {
    outside(py, || keys::check_points(points))
}

/// The secrets of the first children at a path below a seed's master key (BIP 32).
#[pyfunction]
fn seed_secrets(
    py: Python<'_>,
    seed: &[u8],
    path: Vec<u32>,
    count: u32,
) -> PyResult<Vec<[u8; 32]>> {
    outside(py, || keys::derived(seed, &path, count))
}

/// The address of a scriptPubKey on the chain with this human-readable prefix.
#[pyfunction]
fn address_encode(py: Python<'_>, script: &[u8], hrp: &str) -> PyResult<String> {
    outside(py, || address::encode(script, hrp))
}

/// The scriptPubKey of an address of the chain with this human-readable prefix.
#[pyfunction]
fn address_decode(py: Python<'_>, text: &str, hrp: &str) -> PyResult<Vec<u8>> {
    outside(py, || address::decode(text, hrp))
}

/// The maps of a PSBT (global, inputs, outputs), checked; each a list of (type, key data, value).
#[pyfunction]
fn psbt_read(py: Python<'_>, raw: &[u8]) -> PyResult<psbt::Maps> {
    outside(py, || psbt::read(raw))
}

/// Refuses inputs whose script or witness is invalid by consensus rules, taproot among them.
#[pyfunction]
fn verify_inputs(
    py: Python<'_>,
    raw: &[u8],
    prevouts: Vec<Prevout>,
    indexes: Vec<usize>,
) -> PyResult<()> {
    outside(py, || consensus::verify_inputs(raw, &prevouts, &indexes))
}

/// Adds this module's functions to the extension.
pub fn register(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add_function(wrap_pyfunction!(hash256, module)?)?;
    module.add_function(wrap_pyfunction!(tx_parse, module)?)?;
    module.add_function(wrap_pyfunction!(sighash_taproot, module)?)?;
    module.add_function(wrap_pyfunction!(sighash_p2wpkh, module)?)?;
    module.add_function(wrap_pyfunction!(taproot_output, module)?)?;
    module.add_function(wrap_pyfunction!(taproot_check_leaf, module)?)?;
    module.add_function(wrap_pyfunction!(xonly_check, module)?)?;
    module.add_class::<SigningKey>()?;
    module.add_function(wrap_pyfunction!(schnorr_verify, module)?)?;
    module.add_function(wrap_pyfunction!(xonly_tweaked, module)?)?;
    module.add_function(wrap_pyfunction!(points_check, module)?)?;
    module.add_function(wrap_pyfunction!(seed_secrets, module)?)?;
    module.add_function(wrap_pyfunction!(address_encode, module)?)?;
    module.add_function(wrap_pyfunction!(address_decode, module)?)?;
    module.add_function(wrap_pyfunction!(psbt_read, module)?)?;
    module.add_function(wrap_pyfunction!(verify_inputs, module)?)?;
    Ok(())
}
