"""The API's endpoints for the network: blocks, transactions and operators."""

from __future__ import annotations

from typing import Annotated, Protocol, cast

import anyio
from msgspec import Meta, Struct

from grail.display import user_input
from grail.errors import GrailError, InvalidInput
from grail.page.api.values import Input
from grail.page.api.wallets import BlockingConnection
from grail.payments.session import Session
from grail.protocol.requests.frames import ROSTER_VIEW, Frame
from grail.web import site
from grail.web.api import ApiCall, NotFound

MAX_BLOCKS = 1_000
"""Maximum number of blocks that one call mines."""


class OperatorControls(Protocol):
    """Stops and starts the operators of a network that runs on this machine."""

    def kill(self, name: str) -> None:
        """End an operator, or a part of it."""

    def restart(self, name: str) -> None:
        """Start an operator again."""


class Network(Struct):
    """The state of the chain. A transaction is final when it is `final_depth` blocks deep."""

    name: str
    height: int
    waiting: Annotated[int, Meta(description="The number of unconfirmed transactions.")]
    final_depth: int
    quorum: int


class Mining(Input):
    """How many blocks to mine."""

    blocks: Annotated[int, Meta(ge=1, le=MAX_BLOCKS)] = 1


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


async def get_network(call: ApiCall) -> Network:
    """The network's name and its newest block."""
    session = call.session
    quorum = (await session.refresh()).roster.quorum
    ledger = session.ledger
    return Network(call.network.name, ledger.height, len(ledger.waiting), session.network.k, quorum)


def mine(call: ApiCall, body: Mining) -> Network:
    """Mine blocks on a test network."""
    cast(BlockingConnection, call.network).mine(body.blocks)
    return call.network.portal.call(get_network, call)


async def get_transaction(call: ApiCall) -> Status:
    """Whether a transaction is confirmed and final."""
    txid = user_input.txid(call.path_params["txid"])
    try:
        status = await call.session.fate(txid)
    except InvalidInput as exc:
        raise NotFound(str(exc), hint=exc.hint) from exc
    return Status(str(txid), status.state, status.depth, status.final)


async def probe_operators(session: Session) -> dict[str, bool]:
    """For each operator of the present roster, by name, whether its enclave answers."""
    keys = session.context().roster.keys
    transport = session.ranked(keys)
    reachable = dict.fromkeys(sorted(map(session.file.name_of, keys)), False)

    async def probe_operator(rank: int) -> None:
        try:
            with anyio.fail_after(session.limits.answer):
                await transport.ask(rank, Frame(ROSTER_VIEW))
        except (GrailError, TimeoutError):
            return
        reachable[session.file.name_of(keys[rank])] = True

    async with anyio.create_task_group() as group:
        for rank in range(len(keys)):
            group.start_soon(probe_operator, rank)
    return reachable


async def list_operators(call: ApiCall) -> list[Operator]:
    """The operators, and which of them answer."""
    await call.session.refresh()
    return [Operator(*item) for item in (await probe_operators(call.session)).items()]


def get_operator_controls(network: site.Network | None) -> OperatorControls | None:
    """The controls of the operators; None if they do not run on this machine."""
    try:
        return cast(OperatorControls | None, getattr(network, "network", None))
    except GrailError:
        return None


def _resolve_local_operator(call: ApiCall) -> tuple[OperatorControls, str]:
    name = call.path_params["operator"]
    controls = get_operator_controls(call.network)
    names = [operator.name for operator in call.session.file.operators]
    if name not in names:
        hint = f"there are: {', '.join(names)}"
        raise NotFound(f"no operator is called {user_input.as_given(name)}", hint=hint)
    if controls is None:
        raise InvalidInput(
            "the operators do not run on this machine", hint="ask the owner of the network"
        )
    return controls, name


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
