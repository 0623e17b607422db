//! The hashes that signatures sign: BIP 341 and 342, and BIP 143 for P2WPKH.

use bitcoin::hashes::Hash;
use bitcoin::sighash::{EcdsaSighashType, Prevouts, SighashCache, TapSighashType};
use bitcoin::{Amount, Script, ScriptBuf, TapLeafHash, TxOut};

use super::{Prevout, transaction};
use crate::edge::{Fault, Outcome};

/// A leaf's signatures commit to the last OP_CODESEPARATOR; this says that there was none.
const NO_CODE_SEPARATOR: u32 = 0xffff_ffff;

/// Python's pairs as rust-bitcoin's outputs.
pub fn outputs(prevouts: &[Prevout]) -> Vec<TxOut> {
    prevouts
        .iter()
        .map(|(sats, script)| TxOut {
            value: Amount::from_sat(*sats),
            script_pubkey: ScriptBuf::from_bytes(script.to_vec()),
        })
        .collect()
}

/// The hashes of some inputs, each for the key path or for a leaf; no annex.
///
/// The part that they have in common, a hash over all inputs and outputs, is computed once.
pub fn taproot(
    raw: &[u8],
    prevouts: &[Prevout],
    spends: &[(usize, Option<[u8; 32]>)],
    sighash_type: u8,
) -> Outcome<Vec<[u8; 32]>> {
    let tx = transaction::parse(raw)?;
    let kind = TapSighashType::from_consensus_u8(sighash_type)
        .map_err(|error| Fault::input(format!("sighash type: {error}")))?;
    let spent = outputs(prevouts);
    let mut hashes = SighashCache::new(&tx);
    let mut made = Vec::with_capacity(spends.len());
    for (index, leaf_hash) in spends {
        // rust-bitcoin hashes an index past the end as if it were there.
        if *index >= tx.input.len() {
            return Err(Fault::input(format!(
                "sighash: input {index} of {}",
                tx.input.len()
            )));
        }
        let leaf = leaf_hash.map(|hash| (TapLeafHash::from_byte_array(hash), NO_CODE_SEPARATOR));
        let hash = hashes
            .taproot_signature_hash(*index, &Prevouts::All(&spent), None, leaf, kind)
            .map_err(|error| Fault::input(format!("sighash: {error}")))?;
        made.push(hash.to_byte_array());
    }
    Ok(made)
}

/// The hash for a P2WPKH input.
pub fn p2wpkh(raw: &[u8], prevout: &Prevout, index: usize, sighash_type: u8) -> Outcome<[u8; 32]> {
    let tx = transaction::parse(raw)?;
    let kind = EcdsaSighashType::from_standard(u32::from(sighash_type))
        .map_err(|error| Fault::input(format!("sighash type: {error}")))?;
    let (sats, script) = prevout;
    SighashCache::new(&tx)
        .p2wpkh_signature_hash(
            index,
            Script::from_bytes(script),
            Amount::from_sat(*sats),
            kind,
        )
        .map(|hash| hash.to_byte_array())
        .map_err(|error| Fault::input(format!("sighash: {error}")))
}
