//! Verifies a key against its circuit and the powers of tau (threat Z9).
//!
//! Every byte is determined by these two and by the contributions, but for the contributors' names
//! and the order of the sections. Of the first key only IC and L are computed again, for the
//! circuit's hash. The other points are compared in sums with random weights.

use ark_bn254::{G1Affine, G2Affine};
use ark_ec::AffineRepr;

use super::file::{Key, g1s, g2s};
use super::first::{GROTH16, Start};
use super::require;
use super::transcript::last_delta;
use crate::edge::Outcome;
use crate::zk::montgomery::{g2_in_subgroup, written};
use crate::zk::ptau::Ptau;
use crate::zk::r1cs::R1cs;
use crate::zk::reader::Reader;
use crate::zk::weights::{all_in_g2, same_pairing, weighted, weights};

/// Points that are divided by a delta, and that delta in G2.
pub type Divided<'a> = (&'a [G1Affine], G2Affine);

/// Whether two lists are the same points, each list divided by its own delta.
pub fn same_but_for_delta((old, before): Divided<'_>, (new, after): Divided<'_>) -> bool {
    let by = weights(old.len());
    old.len() == new.len() && same_pairing(weighted(old, &by), before, weighted(new, &by), after)
}

/// Refuses a key that is not the circuit's first key with the listed contributions.
pub fn key(system: &R1cs, ptau: &Ptau, raw: &[u8]) -> Outcome<()> {
    let (key, start) = (Key::parse(raw)?, Start::new(system, ptau)?);
    let (one, two) = (G1Affine::generator(), G2Affine::generator());
    require(key.protocol == GROTH16, "Format", "it is no key of Groth16")?;
    let text = "it was made for another circuit";
    require(key.coefficients == start.coefficients(), "Circuit", text)?;
    let text = "its header is that of other powers of tau, or of another circuit";
    require(key.header == start.header(), "Header", text)?;
    let (ic, l) = start.ic_and_l();
    let text = "the points IC are not those of the circuit";
    require(key.ic == written(&ic), "Points", text)?;
    check_a_and_b(system, &start, &key)?;
    let hash = start.circuit_hash(&key, &written(&l));
    let text = "the ceremony began with another circuit, or with other powers of tau";
    require(key.circuit_hash == hash, "Circuit", text)?;

    let delta = last_delta(&key)?;
    let delta_g2 = g2_in_subgroup(&mut Reader::new("delta", key.delta_g2))?;
    let listed = key.delta_g1 == written(&[delta]) && same_pairing(delta, two, one, delta_g2);
    let text = "its delta is not that of its last contribution";
    require(listed, "Delta", text)?;
    for (name, first, now) in [
        ("the points L", l, key.l),
        ("the points H", start.h(), key.h),
    ] {
        let now = g1s(name, now, first.len())?;
        let holds = same_but_for_delta((&first, two), (&now, delta_g2));
        let text = format!("{name} are not the first key's, divided by delta");
        require(holds, "Points", &text)?;
    }
    Ok(())
}

/// With random numbers for the wires, a sum over the wires' points equals one over the rows'.
fn check_a_and_b(system: &R1cs, start: &Start<'_>, key: &Key<'_>) -> Outcome<()> {
    let wires = weights(system.wires);
    let mut rows = system.products(&wires, 0)?;
    rows.a.extend(wires.iter().take(system.instance()));
    let checked = |name, raw, rows| -> Outcome<G1Affine> {
        let sum = weighted(&g1s(name, raw, system.wires)?, &wires);
        let text = format!("{name} are not those of the circuit");
        require(sum == weighted(start.basis.tau_g1, rows), "Points", &text)?;
        Ok(sum)
    };
    let _ = checked("the points A", key.a, &rows.a)?;
    let b = checked("the points B in G1", key.b_g1, &rows.b)?;
    let points = g2s("the points B in G2", key.b_g2, system.wires)?;
    let (one, two) = (G1Affine::generator(), G2Affine::generator());
    let holds = all_in_g2(&points) && same_pairing(b, two, one, weighted(&points, &wires));
    let text = "the points B in G2 are not those of the circuit";
    require(holds, "Points", text)
}
