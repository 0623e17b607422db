"""Stops a payment into an app whose keys the network does not accept (threat Z8).

A deploy, an escrow and a plain payment need no operator, so nobody else would stop them. The
operators would then refuse every transaction of the app, and the coins would stay locked.
"""

from __future__ import annotations

from collections.abc import Iterable

from grail.contract.circuits.compiler import CompiledApp, CompiledCircuit, KnownFiles
from grail.contract.circuits.keys.key_file import make_seed_setup
from grail.draft.assembled import Assembled
from grail.errors import KeysRefused
from grail.payments.send_context import SendContext
from grail.protocol.charms.app import Contract
from grail.protocol.charms.bundle import Bundle
from grail.protocol.charms.spell_rules import DEVELOPMENT_CHAINS
from grail.protocol.requests.configuration import Configuration
from grail.runtime.lru import Bounded

SINGLE_PARTY, PUBLIC_SEED = "SingleParty", "PublicSeed"
"""The values of `KeysRefused.rule`."""

_CEREMONY_HINT = (
    "deploy the app with keys from a ceremony of at least two parties: `grail keys new`, "
    '`grail keys contribute`, then deploy(App, keys="keys/") or `grail app deploy --keys keys/`. '
    "zkBTC, tokens and pools get such keys when a network is founded"
)

_seed_vks: Bounded[bytes, bytes] = Bounded(1_024)
"""The public seed's verifying key for each circuit, by the circuit's digest."""


def accepts_single_party(configuration: Configuration) -> bool:
    """Whether both the chain's rules and the operators accept keys that one party made."""
    return configuration.single_party and configuration.network.chain.name in DEVELOPMENT_CHAINS


def hides_public_seed(app: CompiledApp) -> bool:
    """Whether a bundle claims a multi-party setup but has a key from the public seed."""
    if app.bundle.setup.single_party:
        return False
    is_seeded = any(derive_seed_vk(circuit) == circuit.vk for circuit in app.circuits.values())
    return is_seeded or _find_violated_rule(app.bundle) == PUBLIC_SEED


def derive_seed_vk(circuit: CompiledCircuit) -> bytes:
    """Return the verifying key that the public seed gives for a circuit."""
    if (vk := _seed_vks.get(circuit.digest)) is None:
        vk = KnownFiles.of(circuit.raw).vk(circuit.r1cs)
        _seed_vks.put(circuit.digest, vk)
    return vk


def check_app_keys(session: SendContext, app: CompiledApp, tokens: Iterable[Contract] = ()) -> None:
    """Raise `KeysRefused` unless the network accepts the keys of an app and of its `tokens`.

    Operators also look at zkBTC's keys in every transaction.
    """
    if accepts_single_party(session.configuration):
        return
    if rule := PUBLIC_SEED if hides_public_seed(app) else _find_violated_rule(app.bundle):
        raise _make_keys_error(rule, app.name)
    _check_contract_keys(session, (*tokens, session.ledger.record.zkbtc))


def check_transaction_keys(session: SendContext, assembled: Assembled) -> None:
    """Raise `KeysRefused` if a transaction uses or pays an app whose keys the network refuses.

    Operators also refuse to sign for a good app that holds a token with such keys. Tokens may still
    go from wallet to wallet, and an owner may take back an escrow.
    """
    if accepts_single_party(session.configuration):
        return
    for act in assembled.acts:
        check_app_keys(session, act.app)
    if assembled.acts and assembled.spell is not None:
        _check_contract_keys(session, assembled.spell.contracts)
    ledger = session.ledger
    scripts = {output.script for output in assembled.tx.outputs}
    rejected_vks = {vk for vk, bundle in ledger.bundles.items() if _find_violated_rule(bundle)}
    paid_contracts = (
        contract
        for contract in ledger.list_contracts()
        if contract.vk in rejected_vks
        and not scripts.isdisjoint(ledger.record.guarded(contract, session.network))
    )
    _check_contract_keys(session, paid_contracts)


def _check_contract_keys(session: SendContext, contracts: Iterable[Contract]) -> None:
    for contract in contracts:
        bundle = session.ledger.bundles.get(contract.vk)
        if bundle is not None and (rule := _find_violated_rule(bundle)):
            raise _make_keys_error(rule, session.labels.format_token(contract.token))


def _find_violated_rule(bundle: Bundle) -> str:
    """Return the rule that the bundle's declared setup violates, or an empty string."""
    if bundle.setup.single_party:
        return SINGLE_PARTY
    return PUBLIC_SEED if bundle.setup.ptau == make_seed_setup().ptau else ""


def _make_keys_error(rule: str, name: str) -> KeysRefused:
    if rule == PUBLIC_SEED:
        return KeysRefused(
            rule,
            f"{name} claims keys from a ceremony, but uses the public seed's keys, so anybody "
            "can forge its proofs and take its coins: nothing was paid",
            hint="do not use this app, and take back the escrows that you have placed for it",
        )
    return KeysRefused(
        rule,
        f"the keys of {name} come from one party or from the public seed. This network's operators "
        "do not sign for such keys, so coins in the app would be locked: nothing was paid",
        hint=_CEREMONY_HINT,
    )
