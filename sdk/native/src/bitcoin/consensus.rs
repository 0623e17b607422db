//! The verdict of Bitcoin Core's own script interpreter on spends (libbitcoinconsensus).
//!
//! For each input the interpreter reads and hashes the whole transaction. So inputs that need just
//! one key's signature are checked here first, where they share most of the hashing. Unless that
//! signature is valid, the interpreter decides. The first invalid input ends the work.

use bitcoin::ecdsa;
use bitcoin::key::CompressedPublicKey;
use bitcoin::secp256k1::{Message, XOnlyPublicKey};
use bitcoin::sighash::{EcdsaSighashType, Prevouts, SighashCache};
use bitcoin::{Transaction, TxOut, taproot};
use bitcoinconsensus::{Error, Utxo, VERIFY_ALL_PRE_TAPROOT, VERIFY_TAPROOT, verify_with_flags};

use super::keys::secp;
use super::sighash::outputs;
use super::{Prevout, transaction};
use crate::edge::{Fault, Outcome};

/// Refuses the first of these inputs whose script or witness is invalid, or that has no prevout.
pub fn verify_inputs(raw: &[u8], prevouts: &[Prevout], indexes: &[usize]) -> Outcome<()> {
    let tx = transaction::parse(raw)?;
    if tx.input.len() != prevouts.len() {
        return Err(Fault::input(format!(
            "prevouts: got {}, expected {}, one for each input",
            prevouts.len(),
            tx.input.len()
        )));
    }
    let mut spent = Vec::with_capacity(prevouts.len());
    for (sats, script) in prevouts {
        let too_large = |_| Fault::input("prevouts: an amount or a script is too large");
        spent.push(Utxo {
            // The script lives as long as `prevouts`, which outlives the call.
            script_pubkey: script.as_ptr(),
            script_pubkey_len: u32::try_from(script.len()).map_err(too_large)?,
            value: i64::try_from(*sats).map_err(too_large)?,
        });
    }
    let outputs = outputs(prevouts);
    let mut hashes = SighashCache::new(&tx);
    for &index in indexes {
        let Some((sats, script)) = prevouts.get(index) else {
            return Err(Fault::input(format!("input {index} of {}", prevouts.len())));
        };
        if signed_by_key(&mut hashes, &outputs, index).is_some() {
            continue;
        }
        let flags = VERIFY_ALL_PRE_TAPROOT | VERIFY_TAPROOT;
        match verify_with_flags(script, *sats, raw, Some(&spent), index, flags) {
            Ok(()) => {}
            // If the script failed, the library returns this code, and sets no error of its own.
            Err(Error::ERR_SCRIPT) => {
                return Err(Fault::Script(format!(
                    "input {index}: script or witness is invalid"
                )));
            }
            Err(other) => return Err(Fault::input(format!("input {index}: {other}"))),
        }
    }
    Ok(())
}

/// `Some` if an input spends by the key path (BIP 341) or P2WPKH (BIP 143), and its signature is
/// valid. `None` does not mean that the input is invalid.
fn signed_by_key(
    hashes: &mut SighashCache<&Transaction>,
    spent: &[TxOut],
    index: usize,
) -> Option<()> {
    let input = hashes.transaction().input.get(index)?;
    let output = spent.get(index)?;
    let (witness, script) = (&input.witness, &output.script_pubkey);
    if !input.script_sig.is_empty() {
        return None;
    }
    if script.is_p2tr() && witness.len() == 1 {
        let key = XOnlyPublicKey::from_slice(script.as_bytes().get(2..)?).ok()?;
        let signature = taproot::Signature::from_slice(witness.nth(0)?).ok()?;
        let all = Prevouts::All(spent);
        let hash = hashes
            .taproot_key_spend_signature_hash(index, &all, signature.sighash_type)
            .ok()?;
        return secp()
            .verify_schnorr(&signature.signature, &Message::from(hash), &key)
            .ok();
    }
    if script.is_p2wpkh() && witness.len() == 2 {
        let key = CompressedPublicKey::from_slice(witness.nth(1)?).ok()?;
        let signature = ecdsa::Signature::from_slice(witness.nth(0)?).ok()?;
        if signature.sighash_type != EcdsaSighashType::All
            || script.as_bytes().get(2..)? != AsRef::<[u8]>::as_ref(&key.wpubkey_hash())
        {
            return None;
        }
        let hash = hashes
            .p2wpkh_signature_hash(index, script, output.value, signature.sighash_type)
            .ok()?;
        return secp()
            .verify_ecdsa(&Message::from(hash), &signature.signature, &key.0)
            .ok();
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use bitcoin::absolute::LockTime;
    use bitcoin::consensus::serialize;
    use bitcoin::transaction::Version;
    use bitcoin::{Amount, ScriptBuf, Transaction, TxIn, TxOut};
    use pyo3::Python;
    use pyo3::types::PyBytes;

    /// The verdict on an input without witness that spends an output with this script.
    fn verdict(script: &[u8]) -> Outcome<()> {
        let raw = serialize(&Transaction {
            version: Version::TWO,
            lock_time: LockTime::ZERO,
            input: vec![TxIn::default()],
            output: vec![TxOut {
                value: Amount::ZERO,
                script_pubkey: ScriptBuf::new(),
            }],
        });
        Python::initialize();
        let prevouts = Python::attach(|py| vec![(1_000, PyBytes::new(py, script).into())]);
        verify_inputs(&raw, &prevouts, &[0])
    }

    #[test]
    fn runs_scripts() {
        assert_eq!(verdict(&[0x51]), Ok(()));
        assert!(matches!(verdict(&[0x00]), Err(Fault::Script(_))));
        let nobody = [&[0x51, 0x20][..], &[7; 32]].concat();
        assert!(matches!(verdict(&nobody), Err(Fault::Script(_))));
    }
}
