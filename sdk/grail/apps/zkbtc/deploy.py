"""Drafts the first transaction of a network, which creates the Grail NFT.

The NFT's state names the first roster of operators. Input 0 spends the grail outpoint: a coin that
is named in the network's parameters, and that determines the identity of zkBTC. The NFT goes to the
address that this roster guards for zkBTC.
"""

from __future__ import annotations

from grail.bitcoin.addresses import Roster
from grail.bitcoin.network import Network
from grail.contract.circuits.compiler import CompiledApp
from grail.draft.assembled import Act, Assembled, Context
from grail.draft.draft import Draft, Purse
from grail.errors import InvalidInput
from grail.protocol.charms.app import Contract, identity_of
from grail.protocol.charms.roster_record import Record, roster_state
from grail.wallet.coins import Coin

NFT_SATS = 10_000
"""Number of sats in the output with the Grail NFT. No later transaction may lower it (rule
VaultShape)."""


def zkbtc_contract(network: Network, app: CompiledApp) -> Contract:
    """The contract of zkBTC on this network."""
    return Contract(identity_of(network.grail_outpoint), app.bundle.vk)


def draft_deploy(
    network: Network,
    app: CompiledApp,
    roster: Roster,
    grail_coin: Coin,
    purse: Purse,
    *,
    height: int,
) -> Assembled:
    """Draft the deploy transaction. `height` is the height of the next block.

    `grail_coin` is the coin at the grail outpoint. If it does not pay the whole fee, `purse` pays
    the rest. Raises `InvalidInput` for another coin, and for any roster but the first (epoch 0).
    """
    if grail_coin.outpoint != network.grail_outpoint:
        raise InvalidInput(
            f"got coin {grail_coin.outpoint}, expected the grail outpoint {network.grail_outpoint}"
        )
    if roster.epoch != 0:
        raise InvalidInput(f"deploy names epoch {roster.epoch}, expected 0")
    contract = zkbtc_contract(network, app)
    # Like the operators, treat the first roster as already on record (protocol.md, section 4).
    record = Record(contract).extended(roster, height, network)
    context = Context(network, record, height, {app.bundle.vk: app.bundle})
    draft = Draft(context)
    draft.spend(grail_coin)
    guard = context.get_guarded_address(contract)
    draft.pay(guard.script_pubkey, NFT_SATS, {contract.nft: roster_state(roster)})
    draft.act(Act(contract, app, "deploy"))
    draft.fund(purse)
    return draft.assemble()
