//! The decoders for the fuzzers of `sdk/native/fuzz`: each gets any bytes, and accepts or refuses
//! them.
//!
//! A panic is a finding. So is an object that serializes to other bytes than it was read from, if
//! its format has only one encoding.

use crate::bitcoin::{address, psbt, transaction};
use crate::edge::{Fault, Outcome};
use crate::noise;
use crate::zk::phase2::file::Key;
use crate::zk::reader::Reader;
use crate::zk::{babyjub, field, gnark, points, program, proving_key, ptau, r1cs, wtns, zkey};

/// A decoder; returns whether it accepted the bytes.
pub type Decoder = fn(&[u8]) -> bool;

/// The most rows of a circuit whose key is read, since the circuit says how long the key is.
const ROWS: usize = 1 << 10;

/// Every decoder by its name.
pub const DECODERS: &[(&str, Decoder)] = &[
    ("transaction", |raw| taken(&transaction::fields(raw))),
    ("psbt", |raw| taken(&psbt::read(raw))),
    ("address", |raw| taken(&read_address(raw))),
    ("r1cs", |raw| taken(&read_r1cs(raw))),
    ("wtns", |raw| taken(&read_wtns(raw))),
    ("zkey", |raw| taken(&zkey::Zkey::parse(raw))),
    ("contributions", |raw| taken(&read_contributions(raw))),
    ("ptau", |raw| taken(&ptau::Ptau::parse(raw))),
    ("program", |raw| taken(&read_program(raw))),
    ("proving_key", |raw| taken(&read_proving_key(raw))),
    ("proof", |raw| taken(&read_proof(raw))),
    ("verifying_key", |raw| taken(&read_key(raw))),
    ("gnark_proof", |raw| taken(&gnark::parse_proof(raw))),
    ("gnark_key", |raw| taken(&gnark::parse_key(raw))),
    ("babyjub", |raw| taken(&read_babyjub(raw))),
    ("noise", |raw| taken(&noise::hostile(raw))),
];

fn taken<T>(outcome: &Outcome<T>) -> bool {
    outcome.is_ok()
}

fn read_address(raw: &[u8]) -> Outcome<()> {
    let text = std::str::from_utf8(raw).map_err(|_| Fault::input("no text"))?;
    let script = address::decode(text, "bcrt")?;
    let again = address::encode(&script, "bcrt")?;
    assert!(
        again.eq_ignore_ascii_case(text),
        "{text} is written as {again}"
    );
    Ok(())
}

/// Reads a circuit, and computes its rows for a witness of ones.
fn read_r1cs(raw: &[u8]) -> Outcome<()> {
    let system = r1cs::R1cs::parse(raw)?;
    let wires = vec![ark_bn254::Fr::from(1u64); system.wires];
    let _ = system.products(&wires, 0)?.first_failing();
    Ok(())
}

fn read_contributions(raw: &[u8]) -> Outcome<()> {
    let again = Key::parse(raw)?.serialize();
    assert!(
        Key::parse(&again)?.serialize() == again,
        "zkey: other bytes"
    );
    Ok(())
}

fn read_wtns(raw: &[u8]) -> Outcome<()> {
    let wires = wtns::parse(raw)?;
    assert!(
        wtns::parse(&wtns::serialize(&wires))? == wires,
        "other wires"
    );
    Ok(())
}

/// Reads a program, and runs it on zeros if it takes few inputs.
fn read_program(raw: &[u8]) -> Outcome<()> {
    let program = program::Program::parse(raw)?;
    for count in 0..4 {
        let inputs = vec![ark_bn254::Fr::default(); count];
        if let Ok(wires) = program.run(&inputs) {
            assert!(wires.len() == program.wires(), "wires are missing");
        }
    }
    Ok(())
}

/// Reads four bytes of length, a circuit of that length, and its key.
fn read_proving_key(raw: &[u8]) -> Outcome<()> {
    let mut both = Reader::new("circuit and key", raw);
    let size = both.count()?;
    let system = r1cs::R1cs::parse(both.take(size)?)?;
    if system.domain_size() > ROWS {
        return Err(both.fault("a large circuit"));
    }
    let key = both.take(both.left())?;
    proving_key::parse(key, &system).map(|_| ())
}

fn read_proof(raw: &[u8]) -> Outcome<()> {
    let proof = points::parse_proof(raw)?.points;
    assert!(points::serialize(&proof)? == raw, "proof: other bytes");
    let again = points::proof_from_coordinates(&points::proof_coordinates(&proof))?;
    assert!(again == proof, "proof: other points");
    Ok(())
}

fn read_key(raw: &[u8]) -> Outcome<()> {
    let key = points::parse_key(raw)?;
    assert!(
        points::serialize(&key)? == raw,
        "verifying key: other bytes"
    );
    assert!(
        points::key_coordinates(&key).len() % field::SIZE == 0,
        "verifying key: half a coordinate"
    );
    points::check_key(&key, key.gamma_abc_g1.len().saturating_sub(1))
}

fn read_babyjub(raw: &[u8]) -> Outcome<()> {
    let [x, y] = babyjub::unpack(raw)?;
    assert!(babyjub::pack(&x, &y) == raw, "BabyJubJub: other bytes");
    babyjub::point(&x, &y).map(|_| ())
}
