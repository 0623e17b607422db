"""`Meter`: makes a simulation's transactions pay miners and fit into a block, during a run."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import NamedTuple

from grail.errors import ChainFull, InsufficientFunds
from grail.market.sizes import estimate_call_vbytes, estimate_step_vbytes
from grail.node.cluster_limits import (
    DEFAULT_UNCONFIRMED,
    MAX_CLUSTER_VSIZE,
    ClusterSize,
    is_last_place,
)
from grail.simulation.engine.changes import Effect, NewBalances
from grail.simulation.engine.log import Row
from grail.simulation.engine.plans import Plan
from grail.simulation.engine.world import SATS_NUMBER, World


class MeteredTransaction(NamedTuple):
    """A transaction that is about to be applied. Its `balances` are those before the fee.

    `calls` has its `plans` and their callees. `payer` is None if it costs no fee.
    """

    step: Row
    balances: NewBalances
    plans: Sequence[Plan]
    calls: Sequence[Plan]
    payer: int | None
    fee: int


Observer = Callable[[World, MeteredTransaction], list[Effect]]
"""Returns the effects that record a transaction. They run after those of the transaction."""


class _Cluster(NamedTuple):
    """The apps whose transactions of this block are connected, and those transactions' size."""

    apps: frozenset[bytes]
    transactions: int = 0
    vbytes: int = 0


class Meter:
    """The `TransactionMeter` of a market. `fee_rate` is in sat/vB."""

    def __init__(self, fee_rate: int, observer: Observer) -> None:
        self.fee_rate = fee_rate
        self.last_fee = 0
        self._observer = observer
        self._clusters = dict[bytes, _Cluster]()

    def start_block(self) -> None:
        """Give each app the space of a new block."""
        self._clusters = {}

    def has_space(self, app: bytes, vbytes: int) -> bool:
        """Whether this block can take one more call of an app."""
        cluster = self._clusters.get(app)
        return cluster is None or _fits(cluster.transactions, cluster.vbytes, vbytes)

    def charge(
        self, world: World, step: Row, balances: NewBalances, plans: Sequence[Plan]
    ) -> tuple[NewBalances, list[Effect]]:
        """Return a transaction's balances after the miners' fee, and the effects that record it.

        Raises `ChainFull` and `InsufficientFunds`.
        """
        calls = [call for plan in plans for call in (plan, *plan.called)]
        effects = list[Effect]()
        payer: int | None
        if plans:
            vbytes = estimate_call_vbytes(plans)
            payer = plans[0].sender
            cluster = self._join_clusters((call.state.app.key for call in calls), vbytes)
            if not _fits(cluster.transactions - 1, cluster.vbytes - vbytes, vbytes):
                raise ChainFull(
                    f"{plans[0].format_call_name()} would be call {cluster.transactions} of "
                    "its apps in this "
                    f"block, with {cluster.vbytes:,} vB in total; the limits are "
                    f"{DEFAULT_UNCONFIRMED} calls and {MAX_CLUSTER_VSIZE:,} vB, with room for a "
                    "fee bump",
                    hint="make this call in the next step",
                )
            effects.append((self._clusters.update, (dict.fromkeys(cluster.apps, cluster),)))
        else:
            vbytes = estimate_step_vbytes(step)
            payer = step[2] if vbytes else None
        fee = self.last_fee = vbytes * self.fee_rate
        new_balances = _deduct_fee(world, balances, payer, fee) if payer and fee else balances
        if plans and plans[-1].stage:
            return new_balances, effects
        transaction = MeteredTransaction(step, balances, plans, calls, payer, fee)
        return new_balances, effects + self._observer(world, transaction)

    def record_stage(
        self,
        world: World,
        step: Row,
        balances: NewBalances,
        plans: Sequence[Plan],
        stage_count: int,
    ) -> list[Effect]:
        """Return the effects that record one stage of a transaction, which `charge` left out.

        Each stage counts as a transaction, with its part of the fee.
        """
        calls = [call for plan in plans for call in (plan, *plan.called)]
        fee = (self.last_fee + plans[0].stage) // stage_count  # these parts sum to the fee
        stage = MeteredTransaction(step, balances, plans, calls, plans[0].sender, fee)
        return self._observer(world, stage)

    def _join_clusters(self, keys: Iterable[bytes], vbytes: int) -> _Cluster:
        """Return the cluster that a new transaction of these apps would be a part of."""
        clusters = {self._clusters.get(key) or _Cluster(frozenset((key,))) for key in keys}
        joined = _Cluster(frozenset(), 1, vbytes)
        for apps, transactions, size in clusters:
            joined = _Cluster(
                joined.apps | apps, joined.transactions + transactions, joined.vbytes + size
            )
        return joined


def _fits(earlier_count: int, earlier_vbytes: int, vbytes: int) -> bool:
    """Whether a chain would take a call at its usual fee, after the earlier ones of its cluster."""
    if earlier_count == 0:
        return True
    if earlier_count >= DEFAULT_UNCONFIRMED:
        return False
    return not is_last_place(ClusterSize(earlier_count, earlier_vbytes), vbytes)


def _deduct_fee(world: World, balances: NewBalances, payer: int, fee: int) -> NewBalances:
    holdings = world.balances.setdefault(payer, {})
    sats = holdings.get(SATS_NUMBER, 0)
    other_balances = []
    for balance in balances:
        if balance[0] is holdings and balance[1] == SATS_NUMBER:
            sats = balance[2]
        else:
            other_balances.append(balance)
    if sats < fee:
        raise InsufficientFunds(
            f"{world.directory.owners[payer]} has {sats:,} sats left, "
            f"and needs {fee:,} for the miners' fee",
            hint="ask the faucet: net.faucet(wallet, sats)",
            token="sats",  # noqa: S106 -- not a password
            missing=fee - sats,
        )
    return [*other_balances, (holdings, SATS_NUMBER, sats - fee)]
