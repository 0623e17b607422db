//! Writes the most common values as canonical CBOR (RFC 8949, section 4.2.1).
//!
//! Nearly all messages are arrays of strings and small numbers. The library that writes all other
//! values (see `grail.codec`) takes several times as long for these.

use pyo3::prelude::*;
use pyo3::types::{PyBool, PyBytes, PyInt, PyList, PyString, PyTuple};

/// Major types, in the bits that they have in an item's first byte.
const UNSIGNED: u8 = 0;
const BYTES: u8 = 2 << 5;
const TEXT: u8 = 3 << 5;
const ARRAY: u8 = 4 << 5;

const FALSE: u8 = 0xf4;
const TRUE: u8 = 0xf5;
const NULL: u8 = 0xf6;

/// Appends an item's first bytes, with the argument in its shortest form.
fn head(major: u8, argument: u64, to: &mut Vec<u8>) {
    let (information, width) = match argument {
        0..24 => (argument as u8, 0),
        24..0x100 => (24, 1),
        0x100..0x1_0000 => (25, 2),
        0x1_0000..0x1_0000_0000 => (26, 4),
        _ => (27, 8),
    };
    to.push(major | information);
    to.extend(argument.to_be_bytes().iter().skip(8 - width));
}

fn string(major: u8, raw: &[u8], to: &mut Vec<u8>) {
    head(major, raw.len() as u64, to);
    to.extend_from_slice(raw);
}

fn array<'py>(
    mut items: impl ExactSizeIterator<Item = Bound<'py, PyAny>>,
    depth: u8,
    to: &mut Vec<u8>,
) -> Option<()> {
    let below = depth.checked_sub(1)?;
    head(ARRAY, items.len() as u64, to);
    items.try_for_each(|item| write(&item, below, to))
}

/// Appends a value. It runs no Python code, so no list can change meanwhile.
fn write(value: &Bound<'_, PyAny>, depth: u8, to: &mut Vec<u8>) -> Option<()> {
    if let Ok(raw) = value.cast_exact::<PyBytes>() {
        string(BYTES, raw.as_bytes(), to);
    } else if let Ok(number) = value.cast_exact::<PyInt>() {
        head(UNSIGNED, number.extract().ok()?, to);
    } else if let Ok(items) = value.cast_exact::<PyList>() {
        array(items.iter(), depth, to)?;
    } else if let Ok(text) = value.cast_exact::<PyString>() {
        string(TEXT, text.to_str().ok()?.as_bytes(), to);
    } else if let Ok(items) = value.cast_exact::<PyTuple>() {
        array(items.iter(), depth, to)?;
    } else if value.is_none() {
        to.push(NULL);
    } else {
        let holds = value.cast_exact::<PyBool>().ok()?.is_true();
        to.push(if holds { TRUE } else { FALSE });
    }
    Some(())
}

/// The bytes of a value that has only null, bools, integers from 0 to 2^64 - 1, strings, and arrays
/// at most `depth` deep. None for any other value, and for subclasses of these types.
#[pyfunction]
fn cbor_simple<'py>(value: &Bound<'py, PyAny>, depth: u8) -> Option<Bound<'py, PyBytes>> {
    let mut raw = Vec::with_capacity(256);
    write(value, depth, &mut raw)?;
    Some(PyBytes::new(value.py(), &raw))
}

/// Adds the function to the module.
pub fn register(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add_function(wrap_pyfunction!(cbor_simple, module)?)
}
