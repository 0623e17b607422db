//! Wraps every call from Python: releases the GIL, and turns faults and panics into exceptions.

use std::panic::{AssertUnwindSafe, catch_unwind};

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;

pyo3::create_exception!(
    _native,
    ProofFault,
    PyValueError,
    "A proof is malformed or does not verify."
);
pyo3::create_exception!(
    _native,
    UnsatisfiedFault,
    PyValueError,
    "A constraint does not hold; the argument is its index."
);

pyo3::create_exception!(
    _native,
    DecodeFault,
    PyValueError,
    "Bytes are not what they claim to be; the arguments are the name of the kind and a text."
);
pyo3::create_exception!(
    _native,
    ScriptFault,
    PyValueError,
    "An input's script or witness is invalid by consensus rules."
);
pyo3::create_exception!(
    _native,
    SignatureFault,
    PyValueError,
    "A signature does not verify."
);
pyo3::create_exception!(
    _native,
    LinkFault,
    PyValueError,
    "A message of a link is not what its other end sent, or the link is dead."
);
pyo3::create_exception!(
    _native,
    PartFault,
    PyValueError,
    "A member's part in a ceremony does not hold; the arguments are the seats and a text."
);
pyo3::create_exception!(
    _native,
    CeremonyFault,
    PyValueError,
    "A key does not verify; the arguments are the check, a contribution's index or None, and a text."
);

/// Why bytes cannot be decoded; the names are those of `grail.errors`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// The bytes end too early.
    Truncated,
    /// Bytes are left after the end.
    TrailingBytes,
    /// The bytes are more than the limit.
    TooLarge,
    /// The bytes decode, but another encoding is the canonical one.
    NotCanonical,
    /// Any other reason.
    DecodeError,
}

/// Why a call failed, before it is a Python exception.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fault {
    /// The caller's bytes or numbers cannot be used.
    Input(String),
    /// A proof is malformed or does not verify.
    Proof(String),
    /// The constraint of this index does not hold.
    Unsatisfied(usize),
    /// Bytes cannot be decoded.
    Decode(Kind, String),
    /// An input's script or witness is invalid.
    Script(String),
    /// A signature does not verify.
    Signature,
    /// A link's message is not what the other end sent, or the link is dead.
    Link(String),
    /// In a ceremony, the parts of the members with these seats are invalid.
    Part(Vec<u16>, String),
    /// A key of a setup fails the check of this name, perhaps in the contribution of this index.
    Ceremony(&'static str, Option<usize>, String),
}

/// What the functions of this crate return.
pub type Outcome<T> = Result<T, Fault>;

impl Fault {
    /// A fault of the caller's bytes.
    pub fn input(text: impl Into<String>) -> Self {
        Self::Input(text.into())
    }

    /// A fault in decoding.
    pub fn decode(kind: Kind, text: impl Into<String>) -> Self {
        Self::Decode(kind, text.into())
    }

    /// This fault as a fault of a proof.
    pub fn of_proof(self) -> Self {
        match self {
            Self::Input(text) | Self::Decode(_, text) => Self::Proof(text),
            other => other,
        }
    }
}

impl From<Fault> for PyErr {
    fn from(fault: Fault) -> Self {
        match fault {
            Fault::Input(text) => PyValueError::new_err(text),
            Fault::Proof(text) => ProofFault::new_err(text),
            Fault::Unsatisfied(index) => UnsatisfiedFault::new_err(index),
            Fault::Decode(kind, text) => DecodeFault::new_err((format!("{kind:?}"), text)),
            Fault::Script(text) => ScriptFault::new_err(text),
            Fault::Signature => SignatureFault::new_err("the signature does not verify"),
            Fault::Link(text) => LinkFault::new_err(text),
            Fault::Part(seats, text) => PartFault::new_err((seats, text)),
            Fault::Ceremony(check, index, text) => CeremonyFault::new_err((check, index, text)),
        }
    }
}

/// Runs `work` without the GIL and turns a panic into a fault.
///
/// The text of the panic is dropped: it may hold a value of a witness.
pub fn outside<T: Send>(py: Python<'_>, work: impl FnOnce() -> Outcome<T> + Send) -> PyResult<T> {
    let done = py.detach(|| catch_unwind(AssertUnwindSafe(work)));
    match done {
        Ok(outcome) => outcome.map_err(PyErr::from),
        Err(_) => Err(PyValueError::new_err("internal fault of the native crate")),
    }
}

/// Adds the exceptions to the extension.
pub fn register(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add("ProofFault", module.py().get_type::<ProofFault>())?;
    module.add(
        "UnsatisfiedFault",
        module.py().get_type::<UnsatisfiedFault>(),
    )?;
    module.add("DecodeFault", module.py().get_type::<DecodeFault>())?;
    module.add("ScriptFault", module.py().get_type::<ScriptFault>())?;
    module.add("SignatureFault", module.py().get_type::<SignatureFault>())?;
    module.add("LinkFault", module.py().get_type::<LinkFault>())?;
    module.add("CeremonyFault", module.py().get_type::<CeremonyFault>())?;
    module.add("PartFault", module.py().get_type::<PartFault>())?;
    Ok(())
}
