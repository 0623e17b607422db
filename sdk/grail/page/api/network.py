"""The API's endpoints for the network: blocks, transactions and operators."""

from __future__ import annotations

from typing import Annotated, Protocol, cast

from msgspec import Meta, Struct, convert

from grail.errors import GrailError, InvalidInput
from grail.page.api.values import Input
from grail.page.api.wallets import BlockingConnection
from grail.storage.network_file import ELSEWHERE
from grail.user_input import pasted_text, short_repr
from grail.views.operators_view import fetch_operators, probe_operators
from grail.views.replicas import Replica, ReplicaSource, ReplicaState
from grail.web import site
from grail.web.api import ApiCall, NotFound

MAX_BLOCKS = 1_000
"""Maximum number of blocks that one call mines."""

MAX_DAYS = 60
"""Maximum number of days that pass in one call. They fit into one `net.travel`."""


class OperatorControls(ReplicaSource, Protocol):
    """Stops and starts the operators of a network that runs on this machine."""

    def kill(self, name: str) -> None:
        """End an operator, or a part of it."""

    def restart(self, name: str) -> None:
        """Start an operator again."""

    def resume(self, name: str) -> None:
        """Let a paused operator continue."""


class Network(Struct):
    """The state of the chain. A transaction is final when it is `final_depth` blocks deep."""

    name: str
    height: int
    waiting: Annotated[int, Meta(description="The number of unconfirmed transactions.")]
    final_depth: int
    quorum: int


class Mining(Input):
    """How many blocks to mine; or, on your own network, how many days of 144 blocks."""

    blocks: Annotated[int, Meta(ge=1, le=MAX_BLOCKS)] = 1
    days: Annotated[int, Meta(ge=1, le=MAX_DAYS)] | None = None


class Status(Struct):
    """The state of a transaction: waiting, confirmed, dropped, overtaken, lost or replaced."""

    txid: str
    state: str
    confirmations: int
    final: bool


class Operator(Struct):
    """An operator, and whether it answers now."""

    name: str
    answers: bool


class OperatorReplicas(Struct):
    """An operator, and the state of its replica in each zone: active, standby, down or unknown."""

    name: str
    status: str
    replicas: dict[str, str]


class Zones(Struct):
    """Where the operators run, and which failures the quorum survives."""

    quorum: int
    available: Annotated[int, Meta(description="The number of operators that can sign.")]
    margin: Annotated[
        int, Meta(description="How many more operators may fail. Negative without a quorum.")
    ]
    critical_zones: Annotated[list[str], Meta(description="Zones whose outage breaks the quorum.")]
    operators: list[OperatorReplicas]


async def get_network(call: ApiCall) -> Network:
    """The network's name and its newest block."""
    session = call.session
    quorum = (await session.refresh()).roster.quorum
    ledger = session.ledger
    return Network(
        call.network.name, ledger.height, len(ledger.unconfirmed_txids), session.network.k, quorum
    )


def can_skip_days(network: site.PageConnection | None) -> bool:
    """Whether this is the user's own test network. A student must not move the class's time."""
    if network is None or not network.session.mines:
        return False
    # Asking for a devnet's controls would attach to its processes, in each view.
    is_devnet = network.session.file.manager != ELSEWHERE
    return is_devnet or get_operator_controls(network) is not None


def mine(call: ApiCall, body: Mining) -> Network:
    """Mine blocks on a test network."""
    connection = cast(BlockingConnection, call.network)
    if body.days is None:
        connection.mine(body.blocks)
    elif body.blocks != 1:
        raise InvalidInput("got both blocks and days, expected one of them")
    elif can_skip_days(call.network):
        connection.travel(days=body.days)
    else:
        raise InvalidInput(
            "days can be skipped only on your own test network", hint="ask the owner of the network"
        )
    return call.network.portal.call(get_network, call)


async def get_transaction(call: ApiCall) -> Status:
    """Whether a transaction is confirmed and final."""
    txid = pasted_text.txid(call.path_params["txid"])
    try:
        status = await call.session.fetch_tx_status(txid)
    except InvalidInput as exc:
        raise NotFound(str(exc), hint=exc.hint) from exc
    return Status(str(txid), status.state, status.depth, status.final)


async def list_operators(call: ApiCall) -> list[Operator]:
    """The operators, and which of them answer."""
    await call.session.refresh()
    return [Operator(*item) for item in (await probe_operators(call.session)).items()]


def get_operator_controls(network: site.PageConnection | None) -> OperatorControls | None:
    """The controls of the operators; None if they do not run on this machine."""
    try:
        return cast(OperatorControls | None, getattr(network, "network", None))
    except GrailError:
        return None


def _resolve_local_operator(call: ApiCall) -> tuple[OperatorControls, str]:
    name = call.path_params["operator"]
    names = [operator.name for operator in call.session.file.operators]
    if name not in names:
        hint = f"available: {', '.join(names)}"
        raise NotFound(f"no operator is called {short_repr.format_input(name)}", hint=hint)
    return _require_controls(call), name


def _require_controls(call: ApiCall) -> OperatorControls:
    controls = get_operator_controls(call.network)
    if controls is None:
        raise InvalidInput(
            "the operators do not run on this machine", hint="ask the owner of the network"
        )
    return controls


def stop_operator(call: ApiCall) -> list[Operator]:
    """Stop an operator's host on a test network of this machine. Its enclave keeps its key."""
    controls, name = _resolve_local_operator(call)
    controls.kill(f"{name}/host")
    return call.network.portal.call(list_operators, call)


def start_operator(call: ApiCall) -> list[Operator]:
    """Start a stopped operator again."""
    controls, name = _resolve_local_operator(call)
    controls.restart(name)
    return call.network.portal.call(list_operators, call)


async def get_zones(call: ApiCall) -> Zones:
    """The operators' replicas in their zones, and the quorum's margin."""
    view, _ = await fetch_operators(call.session, get_operator_controls(call.network))
    return convert(view.as_dict(), Zones)


def _find_zone_replicas(controls: OperatorControls, zone: str) -> list[Replica]:
    replicas = [replica for cluster in controls.replicas().values() for replica in cluster]
    zones = sorted({replica.zone for replica in replicas})
    if zone not in zones:
        hint = f"available: {', '.join(zones)}"
        raise NotFound(f"no zone is called {short_repr.format_input(zone)}", hint=hint)
    return [replica for replica in replicas if replica.zone == zone]


def stop_zone(call: ApiCall) -> Zones:
    """Kill all hosts and enclaves in a zone, on a test network of this machine."""
    controls = _require_controls(call)
    for replica in _find_zone_replicas(controls, call.path_params["zone"]):
        controls.kill(replica.machine)
    return call.network.portal.call(get_zones, call)


def start_zone(call: ApiCall) -> Zones:
    """Restart the replicas of a zone that are down."""
    controls = _require_controls(call)
    for replica in _find_zone_replicas(controls, call.path_params["zone"]):
        if replica.state is not ReplicaState.DOWN:
            continue
        try:
            controls.restart(replica.machine)
        except InvalidInput as exc:  # perhaps nothing is dead, and the replica is only paused
            try:
                controls.resume(replica.machine)
            except GrailError:
                raise exc from None
    return call.network.portal.call(get_zones, call)
