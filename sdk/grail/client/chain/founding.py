"""A wallet's part in founding a network: the configuration, and the deploy of zkBTC.

The configuration names one coin, the *grail outpoint*. The deploy spends this coin, and creates the
Grail NFT with the first roster. The hosts find the deploy on the chain, and show it to their
enclaves once it is `k` blocks deep.
"""

from __future__ import annotations

from dataclasses import dataclass

import anyio

from grail.apps.zkbtc.deploy import draft_deploy
from grail.apps.zkbtc.roster import check_provable
from grail.bitcoin.addresses import Roster
from grail.bitcoin.network import Chain, Network
from grail.bitcoin.tx import Tx
from grail.contract.circuits.compiler import CompiledApp
from grail.draft.assembled import Assembled
from grail.draft.draft import Purse
from grail.errors import InsufficientFunds, InvalidInput
from grail.node.cluster_limits import DEFAULT_UNCONFIRMED, check_max_unconfirmed
from grail.node.node import Node
from grail.node.own_node import find_pinned_header
from grail.protocol.requests.attesting import Attesting
from grail.protocol.requests.configuration import Configuration
from grail.types import OutPoint, TxOut
from grail.wallet import fee_rates
from grail.wallet.account import Account
from grail.wallet.coins import Coin


@dataclass(frozen=True, slots=True)
class DeployReport:
    """The deploy transaction, its fee, and its proof's number of constraints and proving time."""

    tx: Tx
    fee: int
    constraints: int
    proving_seconds: float


async def build_configuration(
    node: Node,
    chain: Chain,
    coin: OutPoint,
    zkbtc_vk: bytes,
    *,
    operators: int,
    quorum: int,
    k: int | None = None,
    single_party: bool = False,
    attesting: Attesting | None = None,
    max_unconfirmed: int = DEFAULT_UNCONFIRMED,
) -> Configuration:
    """Return the configuration of a new network, whose deploy will spend `coin`.

    Enclaves can check only transactions in blocks after the pinned header, and they must check the
    coin. So this pins the last possible header below the coin's block. The coin may be unconfirmed.
    Raises `InvalidInput` for a spent coin, or an impossible quorum or `max_unconfirmed`.
    """
    check_provable(operators, quorum)
    check_max_unconfirmed(max_unconfirmed)
    return Configuration(
        Network(chain, coin) if k is None else Network(chain, coin, k=k),
        await find_pinned_header(node, chain, coin),
        zkbtc_vk,
        operators=operators,
        quorum=quorum,
        max_unconfirmed=max_unconfirmed,
        single_party=single_party,
        attesting=attesting,
    )


async def publish_deploy(
    node: Node,
    configuration: Configuration,
    app: CompiledApp,
    roster: Roster,
    account: Account,
    *,
    fee_rate: int | None = None,
) -> DeployReport:
    """Prove, sign and send the deploy. This does not wait for a block.

    `app` is zkBTC, and `account` owns the grail outpoint, which also pays the fee. Raises
    `InvalidInput` if that coin is spent or another account's, or if `app` has other keys.

    `fee_rate` is in sat/vB. By default, it is the node's estimate, or the node's minimum if the
    coin cannot pay the estimate. Raises `InsufficientFunds` if the coin cannot pay the rate.
    """
    outpoint = configuration.network.grail_outpoint
    utxo = await node.gettxout(outpoint)
    if utxo is None:
        raise InvalidInput(f"the grail outpoint {outpoint} is spent: zkBTC is deployed already")
    if utxo.script != account.script:
        raise InvalidInput(
            f"the grail outpoint {outpoint} does not belong to {account.address}",
            hint="publish with the wallet whose coin the configuration names",
        )
    if app.vk != configuration.zkbtc_vk:
        raise InvalidInput(
            f"zkBTC has the vk {app.vk.hex()}, expected {configuration.zkbtc_vk.hex()}",
            hint="use the proving keys that the network was configured with",
        )
    coin = Coin(outpoint, TxOut(utxo.sats, utxo.script))
    height = await node.getblockcount() + 1

    def draft_at_rate(rate: int) -> Assembled:
        funding = Purse((), account.script, rate)
        try:
            return draft_deploy(configuration.network, app, roster, coin, funding, height=height)
        except InsufficientFunds:
            raise InsufficientFunds(
                f"the grail coin's {coin.sats:,} sats cannot pay {rate:,} sat/vB for the deploy",
                hint="publish at a lower rate: wait for lower fee rates, or lower the node's "
                "-minrelaytxfee",
            ) from None

    try:
        draft = draft_at_rate(await fee_rates.resolve_fee_rate(node, fee_rate))
    except InsufficientFunds:
        if fee_rate is not None:
            raise
        draft = draft_at_rate(fee_rates.round_up_to_sat_per_vb((await node.getmempoolinfo()).least))
    # This runs in a thread, because proving would block the event loop.
    proven = await anyio.to_thread.run_sync(draft.prove)
    proven.check()
    tx = proven.signed_by(account)
    await node.sendrawtransaction(tx.serialize())
    return DeployReport(tx, proven.fee, proven.constraints, proven.proving_seconds)
