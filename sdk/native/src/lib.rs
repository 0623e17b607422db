//! The crate's Python module: a few functions that take and return bytes.
//!
//! Every function but `hash256` and `cbor_simple` releases the GIL while it works, turns each fault
//! into a `ValueError` whose text says what was wrong, and never panics across the boundary.

use pyo3::prelude::*;

mod bitcoin;
mod cbor;
mod edge;
mod frost;
#[cfg(feature = "fuzz")]
pub mod fuzz;
mod noise;
mod zk;

// No test runs without the GIL, so a free-threaded Python must turn it on.
#[pymodule(gil_used = true)]
fn _native(module: &Bound<'_, PyModule>) -> PyResult<()> {
    edge::register(module)?;
    bitcoin::register(module)?;
    cbor::register(module)?;
    noise::register(module)?;
    frost::register(module)?;
    zk::register(module)?;
    Ok(())
}
