//! Threshold Schnorr signatures by the `frost-secp256k1-tr` crate. Secrets stay in Rust.

mod dealing;
mod dealt;
mod group;
mod opening;
mod polynomial;
mod resharing;
mod sealing;
mod signing;

use std::sync::{Mutex, PoisonError};

use pyo3::prelude::*;
use pyo3::types::PyMapping;

use crate::edge::outside;
use group::{BySeat, Fields, Group};

/// Quorum, x-only key, verifying shares, as Python has them.
type RawGroup<'py> = (u16, Vec<u8>, Bound<'py, PyAny>);

/// Reads a Python mapping from seats to bytes.
fn by_seat(mapping: &Bound<'_, PyAny>) -> PyResult<BySeat> {
    let items = mapping.cast::<PyMapping>()?.items()?;
    items.iter().map(|item| item.extract()).collect()
}

/// One member's part in a key generation.
#[pyclass(frozen)]
struct FrostDealing(Mutex<dealing::Dealing>);

impl FrostDealing {
    fn with<T>(&self, work: impl FnOnce(&mut dealing::Dealing) -> T) -> T {
        work(&mut self.0.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

#[pymethods]
impl FrostDealing {
    #[new]
    fn new(py: Python<'_>, seat: u16, members: u16, quorum: u16) -> PyResult<Self> {
        let dealing = outside(py, || dealing::Dealing::new(seat, members, quorum))?;
        Ok(Self(Mutex::new(dealing)))
    }

    /// The first package, for all other members.
    fn first(&self) -> Vec<u8> {
        self.with(|dealing| dealing.first.clone())
    }

    /// A sealed packet for each other member.
    fn deal(&self, py: Python<'_>, firsts: &Bound<'_, PyAny>, session: &[u8]) -> PyResult<BySeat> {
        let firsts = by_seat(firsts)?;
        outside(py, || self.with(|dealing| dealing.deal(&firsts, session)))
    }

    /// The share, from the packets of all others.
    fn finish(&self, py: Python<'_>, packets: &Bound<'_, PyAny>) -> PyResult<FrostShare> {
        let packets = by_seat(packets)?;
        outside(py, || self.with(|dealing| dealing.finish(&packets))).map(FrostShare)
    }
}

/// Nonces for one signature. Their repr does not show them, and they are wiped when used or
/// dropped.
#[pyclass(frozen)]
struct FrostNonces {
    secret: Mutex<signing::Nonces>,
    commitments: Vec<u8>,
}

#[pymethods]
impl FrostNonces {
    /// The commitments to the nonces, for the other signers.
    fn commitments(&self) -> &[u8] {
        &self.commitments
    }
}

/// One member's share of a key.
#[pyclass(frozen)]
struct FrostShare(signing::Share);

#[pymethods]
impl FrostShare {
    /// The share of a group of one.
    #[staticmethod]
    fn alone(py: Python<'_>) -> PyResult<Self> {
        outside(py, signing::Share::alone).map(Self)
    }

    /// The seat of the member whose share it is.
    fn seat(&self) -> u16 {
        self.0.seat()
    }

    /// The share's secret half, for the enclave's sealed records alone.
    fn secret(&self) -> Vec<u8> {
        self.0.secret()
    }

    /// Restores the share of a seat in a group from its secret half.
    #[staticmethod]
    fn restored(py: Python<'_>, seat: u16, secret: &[u8], group: RawGroup) -> PyResult<Self> {
        let (quorum, key, shares) = group;
        let shares = by_seat(&shares)?;
        outside(py, || {
            signing::Share::restored(seat, secret, Group::read(quorum, &key, &shares)?)
        })
        .map(Self)
    }

    /// Quorum, x-only key, verifying shares.
    fn group(&self, py: Python<'_>) -> PyResult<Fields> {
        outside(py, || self.0.group.fields())
    }

    /// This member's message to the new members, when the key is passed on to them.
    fn deal(
        &self,
        py: Python<'_>,
        firsts: &Bound<'_, PyAny>,
        quorum: u16,
        session: &[u8],
    ) -> PyResult<Vec<u8>> {
        let firsts = by_seat(firsts)?;
        outside(py, || resharing::deal(&self.0, &firsts, quorum, session))
    }

    /// This member's part in decrypting what is sealed to the key, with a proof.
    fn part(&self, py: Python<'_>, base: &[u8], context: &[u8]) -> PyResult<Vec<u8>> {
        outside(py, || self.0.part(base, context))
    }

    /// Fresh nonces.
    fn commit(&self, py: Python<'_>) -> PyResult<FrostNonces> {
        let (secret, commitments) = outside(py, || self.0.commit())?;
        Ok(FrostNonces {
            secret: Mutex::new(secret),
            commitments,
        })
    }

    /// This member's signature share.
    ///
    /// The nonces are taken out before anything is checked, so that they cannot be used again after
    /// a fault.
    fn sign(
        &self,
        py: Python<'_>,
        nonces: &FrostNonces,
        commitments: &Bound<'_, PyAny>,
        digest: &Bound<'_, PyAny>,
        merkle_root: &Bound<'_, PyAny>,
    ) -> PyResult<Vec<u8>> {
        let mut held = nonces.secret.lock().unwrap_or_else(PoisonError::into_inner);
        let taken = std::mem::take(&mut *held);
        drop(held);
        let commitments = by_seat(commitments)?;
        let (digest, root): (&[u8], &[u8]) = (digest.extract()?, merkle_root.extract()?);
        outside(py, || self.0.sign(taken, &commitments, digest, root))
    }
}

/// One new member's part in passing a key on (resharing).
#[pyclass(frozen)]
struct FrostResharing(resharing::Resharing);

#[pymethods]
impl FrostResharing {
    #[new]
    fn new(
        py: Python<'_>,
        seat: u16,
        group: RawGroup<'_>,
        members: Vec<u16>,
        quorum: u16,
    ) -> PyResult<Self> {
        let (old, key, shares) = group;
        let shares = by_seat(&shares)?;
        let made = outside(py, || {
            let group = Group::read(old, &key, &shares)?;
            resharing::Resharing::new(seat, group, &members, quorum)
        });
        made.map(Self)
    }

    /// The first package, for all dealers.
    fn first(&self) -> Vec<u8> {
        self.0.first()
    }

    /// Refuses a dealer's message unless it deals the dealer's own share.
    fn check(&self, py: Python<'_>, dealer: u16, dealt: &[u8], session: &[u8]) -> PyResult<()> {
        outside(py, || self.0.read(dealer, dealt, session).map(|_| ()))
    }

    /// The new share, from the messages of the agreed dealers.
    fn finish(
        &self,
        py: Python<'_>,
        dealings: &Bound<'_, PyAny>,
        session: &[u8],
    ) -> PyResult<FrostShare> {
        let dealings = by_seat(dealings)?;
        outside(py, || self.0.finish(&dealings, session)).map(FrostShare)
    }
}

/// Refuses verifying shares that do not fit this quorum and x-only key.
#[pyfunction]
fn frost_check_group(
    py: Python<'_>,
    quorum: u16,
    key: &[u8],
    shares: &Bound<'_, PyAny>,
) -> PyResult<()> {
    let shares = by_seat(shares)?;
    outside(py, || Group::read(quorum, key, &shares)?.check())
}

/// Refuses a signature share that is not this member's.
#[pyfunction]
fn frost_check_share(
    py: Python<'_>,
    group: RawGroup<'_>,
    seat: u16,
    share: &[u8],
    commitments: &Bound<'_, PyAny>,
    digest: &[u8],
    merkle_root: &[u8],
) -> PyResult<()> {
    let (quorum, key, shares) = group;
    let (shares, commitments) = (by_seat(&shares)?, by_seat(commitments)?);
    outside(py, || {
        let group = Group::read(quorum, &key, &shares)?;
        signing::check_share(&group, seat, share, &commitments, digest, merkle_root)
    })
}

/// Refuses a part in a decryption that is not this member's.
#[pyfunction]
fn frost_check_part(
    py: Python<'_>,
    group: RawGroup<'_>,
    seat: u16,
    base: &[u8],
    context: &[u8],
    part: &[u8],
) -> PyResult<()> {
    let (quorum, key, shares) = group;
    let shares = by_seat(&shares)?;
    outside(py, || {
        let group = Group::read(quorum, &key, &shares)?;
        opening::check(&group, seat, base, context, part)
    })
}

/// Joins the parts of a quorum to the secret that decrypts. All parts must have been checked.
#[pyfunction]
fn frost_joined(
    py: Python<'_>,
    group: RawGroup<'_>,
    parts: &Bound<'_, PyAny>,
) -> PyResult<Vec<u8>> {
    let (quorum, key, shares) = group;
    let (shares, parts) = (by_seat(&shares)?, by_seat(parts)?);
    outside(py, || {
        opening::joined(&Group::read(quorum, &key, &shares)?, &parts)
    })
}

/// The signature of these shares, verified by libsecp256k1.
#[pyfunction]
fn frost_aggregate(
    py: Python<'_>,
    group: RawGroup<'_>,
    shares: &Bound<'_, PyAny>,
    commitments: &Bound<'_, PyAny>,
    digest: &[u8],
    merkle_root: &[u8],
) -> PyResult<Vec<u8>> {
    let (quorum, key, public) = group;
    let (public, shares) = (by_seat(&public)?, by_seat(shares)?);
    let commitments = by_seat(commitments)?;
    outside(py, || {
        let group = Group::read(quorum, &key, &public)?;
        signing::aggregate(&group, &shares, &commitments, digest, merkle_root)
    })
}

/// Adds the classes and functions to the extension.
pub fn register(module: &Bound<'_, PyModule>) -> PyResult<()> {
    module.add_class::<FrostDealing>()?;
    module.add_class::<FrostResharing>()?;
    module.add_class::<FrostShare>()?;
    module.add_class::<FrostNonces>()?;
    module.add_function(wrap_pyfunction!(frost_check_group, module)?)?;
    module.add_function(wrap_pyfunction!(frost_check_share, module)?)?;
    module.add_function(wrap_pyfunction!(frost_check_part, module)?)?;
    module.add_function(wrap_pyfunction!(frost_joined, module)?)?;
    module.add_function(wrap_pyfunction!(frost_aggregate, module)?)
}
