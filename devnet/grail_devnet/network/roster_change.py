"""Changes the roster (list of operators) of a running network: some join, and some may leave.

Every operator takes the steps of an independent operator (`grail_host.founding`, docs/roster.md).
This module starts the newcomers, passes the statements in memory, pays, mines and waits.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from contextlib import nullcontext, suppress
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import TypeVar

import anyio

from grail.apps.shipped import shipped
from grail.apps.zkbtc.roster import check_provable
from grail.bitcoin.addresses import Roster
from grail.client.rosters import RosterChanged, books, publish_roster
from grail.errors import (
    GrailError,
    InvalidInput,
    Refused,
    SignatureInvalid,
    Unavailable,
)
from grail.node.node import Node
from grail.payments.session import Session
from grail.protocol.founding.statement import Statement
from grail.protocol.requests import apps
from grail.protocol.requests.attesting import Image
from grail.protocol.requests.configuration import Configuration
from grail.protocol.requests.frames import (
    ROSTER_VIEW,
)
from grail.protocol.requests.key_frames import KeyTerms
from grail.protocol.roster.heartbeat import SigningDomain
from grail.protocol.roster.shown import RosterShown
from grail.protocol.roster.state import RosterState
from grail.protocol.rounds.messages import Scope
from grail.quorum.transport import NOBODY, Host, HttpTransport, Transport
from grail.storage.network_file import NetworkFile, Operator
from grail.storage.private_files import read_private, write_private
from grail.types import XOnlyKey
from grail.views.roster_view import together
from grail.wallet.account import Account
from grail_devnet.backend import bitcoind_process
from grail_devnet.backend.processes import ProcessBackend
from grail_devnet.bootstrap import genesis
from grail_devnet.bootstrap.faucet import Faucet
from grail_devnet.bootstrap.zones import operator_of
from grail_devnet.network import clusters
from grail_devnet.network.enclave_socket import SocketTransport
from grail_devnet.network.host_settings import tell_hosts
from grail_devnet.network.launcher import NAME as NSM
from grail_devnet.network.launcher import Launcher
from grail_devnet.network.startup import READY_SECONDS, Plan, Progress, Started
from grail_devnet.network.state import StateFolder
from grail_host.founding import handover, next_roster
from grail_host.founding.progress import ask
from grail_host.runtime.enclave_client import TransportClient
from grail_host.runtime.peers import Peers

FOLLOW_SECONDS = 90.0
"""Timeout in seconds for operators to find a new roster on the chain, or to find each other. This
usually takes a few seconds."""

LATE_SECONDS = 20.0
"""Seconds to wait for the last operators when a quorum is ready. They may be down or cut off."""

JOIN_SECONDS = 150.0
"""Timeout in seconds for new operators to start, to read the rosters from the chain, and to link
with all others."""

PAYER = "roster-change.json"
"""The file in the state folder with the account that pays for roster changes."""

HANDED_OVER = "entries-handed-over.txt"
"""The file in the state folder that lists the operators that left, once the members have their
entries of the keystore."""

PAUSE = 0.2

Read = TypeVar("Read")

COIN = 250_000
"""Sats of the coin that pays the fee of a roster change. This is far above any fee."""


def _enclave(operator: Operator) -> TransportClient:
    return TransportClient(clusters.sockets([operator]), 0)


def _statement(operator: Operator) -> Statement:
    return Statement(genesis.seat(operator.name, operator.key, operator.zones))


async def _view(operator: Operator) -> RosterShown:
    return RosterShown.from_fields(await ask(_enclave(operator), ROSTER_VIEW))


def _sockets(up: Mapping[str, Path | None], hosts: Sequence[Host]) -> nullcontext[Transport]:
    """Reach the enclaves of these hosts by their sockets, so that partitions do not matter."""
    return nullcontext(SocketTransport([up.get(host.url) for host in hosts]))


def _newest(
    views: Mapping[XOnlyKey, RosterShown], ground: SigningDomain
) -> tuple[RosterState, frozenset[XOnlyKey]]:
    """Return the roster that most enclaves report, and the members proven to have lied.

    Such a member signed two contradictory messages. No enclave links with it, so callers do not
    wait for it. Raises `Unavailable`.
    """
    states = Counter(each.state for each in views.values() if each.state)
    if not states:
        raise Unavailable("no operator shows a roster")
    ((newest, _),) = states.most_common(1)
    guilty: set[XOnlyKey] = set()
    for each in views.values():
        with suppress(SignatureInvalid):
            each.check(ground)
            guilty |= each.guilty
    return newest, frozenset(guilty)


@dataclass
class RosterChange:
    """Changes the roster of a network."""

    file: NetworkFile
    folder: StateFolder
    backend: ProcessBackend
    node: Node
    configuration: Configuration
    progress: Progress
    _late: set[XOnlyKey] = field(default_factory=set)
    """Operators that did not answer in time. Later steps do not wait for them again."""

    async def check(self, remove: Collection[str], add: int, quorum: int | None) -> None:
        """Raise `InvalidInput` if this change is impossible, before new operators are started."""
        state = await self.newest()
        leaving = [self.file.operator(name) for name in sorted(set(remove))]
        if gone := [operator.name for operator in leaving if operator.key not in state.keys]:
            raise InvalidInput(f"{gone[0]} is no longer in the roster", hint="end it with `retire`")
        check_provable(len(state.keys) + add - len(leaving), quorum or state.quorum)
        next_roster.check_numbers(state, self.configuration, add, len(leaving), quorum or None)

    async def check_left(self, names: Collection[str]) -> None:
        """Make sure that the network no longer needs these operators.

        The members get the keystore's entries that only these operators have. Raises `InvalidInput`
        if one of them is in the newest roster, and `Unavailable` if entries could be lost.
        """
        state = await self.newest()
        leaving = [operator for operator in self.file.operators if operator.name in names]
        if both := sorted(o.name for o in leaving if o.key in state.keys):
            raise InvalidInput(
                f"{both[0]} is in the roster", hint="remove it by a roster change first"
            )
        needed = [o for o in leaving if str(o.key) not in self._handed_over()]
        down = sorted(o.name for o in needed if not self._alive(o))
        if len(down) >= self.configuration.quorum:  # a quorum may be all who stored an entry
            raise Unavailable(
                f"{', '.join(down)} are down, and may be the last to hold users' backups",
                hint=f"start each, so that its backups are copied: grail devnet restart {down[0]}",
            )
        if {o.key for o in needed} & await self._just_left():
            await self._settle(state)

    async def _just_left(self) -> set[XOnlyKey]:
        """Return the keys that the last change removed, unless their entries were copied."""
        found = await self._done(self._up(), lambda operator: _enclave(operator).status())
        seats = max((each.seats for each in found.values()), key=len, default=())
        left = set(seats[-2].keys) - set(seats[-1].keys) if len(seats) > 1 else set()
        return {key for key in left if str(key) not in self._handed_over()}

    async def _settle(self, state: RosterState) -> None:
        """Have the members copy the keystore's entries that their hosts have not copied yet.

        Raises `Unavailable` unless a quorum then has all entries and apps of the previous roster.
        """
        copied = await self._apps_copied(state)
        up = self._up()
        sockets = dict(zip((o.url for o in up), clusters.sockets(up).sockets, strict=True))
        peers = Peers([Host(o.url, "", o.key) for o in up], partial(_sockets, sockets))
        said = await self._done(
            [o for o in up if o.key in state.keys],
            lambda o: handover.settle(_enclave(o), peers, _statement(o), copied.get(o.key, 0)),
        )
        if lacking := handover.missing(state, said.values()):
            raise Unavailable(str(lacking), hint=f"{lacking.hint}; see: grail devnet status")
        keys = "\n".join(sorted(self._handed_over() | set(map(str, await self._just_left()))))
        write_private(self.folder.path / HANDED_OVER, keys.encode())

    async def _apps_copied(self, state: RosterState) -> dict[XOnlyKey, int]:
        """Wait while the members' hosts copy apps. Returns the epoch that each has reached."""
        members = self._up(state.keys)
        async with HttpTransport(
            [Host(o.url, self.file.token) for o in members], timeout=5
        ) as hosts:

            async def stock(operator: Operator) -> apps.Stock:
                at = members.index(operator)
                return apps.Stock.parse(await hosts.post(at, apps.STOCK, apps.ask_stock()))

            deadline = time.monotonic() + FOLLOW_SECONDS
            while True:
                stocks = await self._done(members, stock)
                epochs = {key: each.epoch for key, each in stocks.items()}
                done = sum(epoch >= state.epoch for epoch in epochs.values())
                if done >= min(state.quorum, len(members)) or time.monotonic() > deadline:
                    return epochs
                await anyio.sleep(PAUSE)

    def _handed_over(self) -> set[str]:
        """Return the keys, in hex, of the operators that left and whose entries were copied."""
        return set((read_private(self.folder.path / HANDED_OVER) or b"").decode().split())

    async def join(self, count: int) -> NetworkFile:
        """Start new operators. When this returns, they have read the rosters from the chain."""
        with bitcoind_process.free_ports(count) as ports:
            found = await self._begun(ports)
        self.file = self._with((*self.file.operators, *found))
        await self._on_record(found, (await self.newest()).epoch)
        return self.file

    async def _begun(self, ports: Sequence[int]) -> list[Operator]:
        """Start an operator at each of these ports, and return when their enclaves answer."""
        taken = sorted(self.file.operators, key=lambda operator: operator.name)
        numbers = [int(operator.name.rpartition("-")[2]) for operator in taken]
        first, count = max(numbers), len(ports)
        # Skip the names of removed operators: a newcomer could not open the records that they left.
        while self.folder.credentials(genesis.operator_name(first)).exists():
            first += 1
        urls = {number: o.url for number, o in zip(numbers, taken, strict=True)}
        urls |= {first + 1 + at: f"http://127.0.0.1:{port}" for at, port in enumerate(ports)}
        # Removed operators leave gaps in the numbers. Each gap gets a URL where nobody listens.
        hosts = [
            Host(urls.get(number, NOBODY.url), self.file.token)
            for number in range(1, first + count + 1)
        ]
        replicas = max(len(operator.zones) for operator in taken)
        zones = len(clusters.zones_in(taken))
        plan = Plan(first + count, replicas=replicas, zones=zones)
        started = Started(plan, self.folder, self.backend, self.progress)
        started.token = self.file.token
        which = range(first, first + count)
        launcher = Launcher.resume(self.folder)
        nodes = [node for node in plan.nodes if operator_of(node) in plan.names[first:]]
        self.backend.start(f"{NSM}-{first + 1}", {NSM: launcher.modules(nodes)})
        await started.start_operators(self.node, hosts, which, launcher)
        found = []
        async with HttpTransport(hosts, timeout=READY_SECONDS) as transport:
            deadline = time.monotonic() + READY_SECONDS
            for index in which:
                status = await started.wait_for(transport, index, deadline)
                name = genesis.operator_name(index)
                url = hosts[index].url
                socket = self.folder.socket(plan.nodes[index])
                found.append(Operator(name, status.key, url, socket, plan.zones_of(index)))
                self.progress(f"{name} has started")
        await started.start_standbys(which, launcher)
        return found

    async def runs(self, build: str) -> tuple[Image, tuple[str, ...]]:
        """Return an accepted build, and the names of the operators that run this build.

        `build` is the first digits of the build's PCR0 in hex. Raises `InvalidInput` unless exactly
        one accepted build begins with these digits.
        """
        views = await self._views()
        last, _ = _newest(views, self._ground)
        found = [image for image in last.images if image[0].hex().startswith(build.lower())]
        if len(found) != 1:
            raise InvalidInput(
                f"{len(found)} accepted builds begin with {build[:24]!r}",
                hint=", ".join(image[0].hex()[:12] for image in last.images),
            )
        # This uses the attestation documents that the other members have verified.
        members = together(views, {}, last).members
        running = {member.seat.key for member in members if member.image == found[0][0]}
        return found[0], tuple(sorted(o.name for o in self.file.operators if o.key in running))

    async def leave(self, operator: Operator, *, leaving: bool) -> None:
        """Have an operator ask to leave the roster, or withdraw that request.

        This returns when most other operators know of it. Raises `InvalidInput` for an operator
        that is not in the roster, and `Unavailable`.
        """
        if operator.key not in (await self.newest()).keys:
            raise InvalidInput(f"{operator.name} is no longer in the newest roster")
        await next_roster.leave(_enclave(operator), leaving=leaving)
        deadline = time.monotonic() + FOLLOW_SECONDS
        while True:
            members = together(await self._views(), {}).members
            if any(m.seat.key == operator.key and m.leaving == leaving for m in members):
                return
            if time.monotonic() > deadline:
                raise Unavailable(
                    f"{operator.name}'s request did not reach most other operators "
                    f"in {FOLLOW_SECONDS:.0f} s",
                    hint="see which operators are cut off: grail roster",
                )
            await anyio.sleep(PAUSE)

    async def _done(
        self, operators: Sequence[Operator], work: Callable[[Operator], Awaitable[Read]]
    ) -> dict[XOnlyKey, Read]:
        """Do work for all these operators at once. Returns the results by key, without failures."""
        results: dict[XOnlyKey, Read] = {}

        async def one(operator: Operator) -> None:
            with suppress(GrailError):
                results[operator.key] = await work(operator)

        async with anyio.create_task_group() as group:
            for operator in operators:
                group.start_soon(one, operator)
        return results

    async def _until(
        self,
        operators: Sequence[Operator],
        rosters: Sequence[Roster | RosterState | KeyTerms],
        done: Callable[[Operator], Awaitable[bool]],
        what: str,
    ) -> list[Operator]:
        """Ask these operators until `done` is true for all of them.

        After `LATE_SECONDS`, a quorum of each of the `rosters` suffices. Returns the operators for
        which `done` is true. Raises `Unavailable`.
        """
        begun = time.monotonic()
        while True:
            answers = await self._done(operators, done)
            ready = [operator for operator in operators if answers.get(operator.key)]
            waited, keys = time.monotonic() - begun, {operator.key for operator in ready}
            enough = rosters and all(len(keys & {*each.keys}) >= each.quorum for each in rosters)
            missing = {operator.key for operator in operators} - keys
            if not missing or (enough and (missing <= self._late or waited > LATE_SECONDS)):
                self._late |= missing
                return ready
            if waited > FOLLOW_SECONDS:
                late = sorted(o.name for o in operators if o.key in missing)
                raise Unavailable(
                    f"{len(ready)} of {len(operators)} operators were {what} in {waited:.0f} s",
                    hint=f"look for the cause in the logs: grail devnet logs {late[0]}",
                )
            await anyio.sleep(PAUSE)

    async def newest(self) -> RosterState:
        """Return the newest roster that enclaves report. Raises `Unavailable`."""
        return (await self._known())[0]

    async def _views(self) -> dict[XOnlyKey, RosterShown]:
        return await self._done(self._up(), _view)

    async def _known(self) -> tuple[RosterState, frozenset[XOnlyKey]]:
        """Like `_newest()`, but wait for enclaves that have just started. Raises `Unavailable`."""
        deadline = time.monotonic() + FOLLOW_SECONDS
        while True:
            try:
                return _newest(await self._views(), self._ground)
            except Unavailable:
                if not self._up() or time.monotonic() > deadline:
                    raise
            await anyio.sleep(PAUSE)

    @property
    def _ground(self) -> SigningDomain:
        return SigningDomain(self.configuration.network.id, self.configuration.digest)

    async def in_step(self, roster: Roster) -> None:
        """Return when the members know the roster, and receive each other's heartbeats."""
        _, guilty = await self._known()
        members = self._up(set(roster.keys) - guilty)

        async def known(operator: Operator) -> bool:
            shown = await _view(operator)
            state = shown.state
            heard = genesis.all_alive(shown, min(len(members), roster.quorum))
            return state is not None and state.roster == roster and heard

        what = f"in step with the roster of epoch {roster.epoch}"
        await self._until(members, [roster], known, what)

    def without(self, names: Collection[str]) -> NetworkFile:
        """Remove these operators from the network's file and from the hosts' settings."""
        self.file = self._with([o for o in self.file.operators if o.name not in names])
        return self.file

    def _with(self, operators: Sequence[Operator]) -> NetworkFile:
        """Save the network's file with these operators, and update the settings of all hosts."""
        file = replace(self.file, operators=tuple(sorted(operators, key=lambda o: o.key)))
        file.save()
        tell_hosts(file)
        return file

    async def agree(
        self,
        members: Sequence[Operator],
        joined: Sequence[Operator],
        quorum: int | None,
        images: Collection[Image] | None,
    ) -> Roster:
        """Make the next roster. New members sign it, and the old operators agree to it."""
        last, guilty = await self._known()
        state = next_roster.propose(
            last,
            self.configuration,
            add=[_statement(operator).seat for operator in joined],
            remove=set(last.keys) - {member.key for member in members},
            quorum=quorum or last.quorum,
            images=images,
        )
        old, refusals = self._up(set(last.keys) - guilty), list[str]()
        said = {operator.key: _statement(operator) for operator in (*joined, *old)}

        async def agreed(operator: Operator) -> bool:
            own, others = said[operator.key], list(said.values())
            try:
                own = await next_roster.agree(_enclave(operator), last, state, own, others)
            except Refused as exc:
                refusals.append(f"{operator.name}: {exc}")
                return True  # a quorum may agree without it
            said[operator.key] = own
            return own.agreed == state.digest and not own.unlinked

        await self._until(joined, [], agreed, "ready to join")
        if joined and not refusals:
            self.progress("linking with the new operators")
        if not refusals:
            await self._until(old, [last], agreed, "linked with the newcomers")
        if lacking := next_roster.missing(last, state, said.values()):
            raise Unavailable(min(refusals, default=str(lacking)))
        return state.roster

    def _payer(self, session: Session) -> Account:
        """Return the account that pays the fee of the roster change.

        The faucet cannot pay. Its coins are in blocks before the first header that enclaves know,
        so no enclave can check them.
        """
        path, chain = self.folder.path / PAYER, session.network.chain
        return Account.load(path, chain) if path.exists() else Account.create(path, chain)

    async def _fund(self, payer: Account, coins: int) -> None:
        """Pay the account a confirmed coin for each transaction that it will send."""
        await self._faucet().pay([(payer.address, COIN)] * coins)

    def _faucet(self) -> Faucet:
        network = self.configuration.network
        return Faucet.open(self.node, self.folder.path, network.grail_outpoint, network.chain)

    async def has_key(self) -> None:
        """Return when the members of the newest roster on the chain have their shares of the key.

        The members' hosts start this handover by themselves. Raises `Unavailable`.
        """
        session = await Session.open(self.file, await anyio.to_thread.run_sync(shipped))
        try:
            if not (faucet := self._faucet()).mines:  # the last change may still lack blocks
                await faucet.confirm(session.nft_ports()[-1][0].txid, session.network.k)
            await self._has_key(session.scopes()[-1])
        finally:
            await session.close()
        if self._up(await self._just_left()):  # the last change was interrupted
            await self._settle(await self.newest())

    async def _has_key(self, scope: Scope) -> None:
        """Return when the members of this scope's roster have their shares of the key."""
        _, guilty = await self._known()
        members, terms = self._up(set(scope.keys) - guilty), KeyTerms(scope.keys, scope.quorum)

        async def begun(operator: Operator) -> bool:
            enclave = _enclave(operator)
            seats = (await enclave.status()).seats
            return await enclave.has_share(terms) and bool(seats and seats[-1].begun)

        await self._until(members, [terms], begun, "given their share of the key")

    def _up(self, keys: Collection[XOnlyKey] | None = None) -> list[Operator]:
        chosen = (o for o in self.file.operators if keys is None or o.key in keys)
        return list(filter(self._alive, chosen))

    def _alive(self, operator: Operator) -> bool:
        name = f"{clusters.working(operator)[1]}/enclave"
        found = (each for each in self.backend.processes() if each.name == name)
        return any(each.alive and not each.paused for each in found)

    async def _on_record(
        self, operators: Sequence[Operator], epoch: int, rosters: Sequence[Roster] = ()
    ) -> None:
        """Return when these operators have found the roster of this epoch on the chain.

        Raises `Unavailable`.
        """

        async def known(operator: Operator) -> bool:
            shown = (await _enclave(operator).status()).epoch
            return shown is not None and shown >= epoch

        what = f"shown the roster of epoch {epoch}"
        await self._until(operators, rosters, known, what)

    async def run(
        self,
        remove: Collection[str],
        quorum: int | None,
        before: Collection[str],
        images: Collection[Image] | None = None,
    ) -> RosterChanged:
        """Change the roster.

        Operators whose names are not in `before` are new, and must already run. `images` are the
        builds that the next roster accepts. With None, the accepted builds stay the same.
        """
        session = await Session.open(self.file, await anyio.to_thread.run_sync(shipped))
        try:
            return await self._change(session, remove, quorum, before, images)
        finally:
            await session.close()

    async def _change(
        self,
        session: Session,
        remove: Collection[str],
        quorum: int | None,
        names: Collection[str],
        images: Collection[Image] | None,
    ) -> RosterChanged:
        ruling, payer = session.context().roster, self._payer(session)
        session.ledger.watch_scripts([payer.script])
        joined = [o for o in self.file.operators if o.name not in names]
        stay = [
            o for o in self.file.operators if o.key in ruling.keys and o.name not in set(remove)
        ]
        members = [*stay, *joined]
        before = await books(session)
        roster = await self.agree(members, joined, quorum, images)
        self.progress(f"roster of epoch {roster.epoch}")
        await self._fund(payer, 1)
        spell = await publish_roster(session, payer, roster)
        await self._faucet().confirm(spell.txid, session.network.k)
        await session.refresh()
        self.progress(f"the spell is {session.network.k} blocks deep")
        both = self._up({*ruling.keys, *roster.keys})
        await self._on_record(both, roster.epoch, [ruling, roster])
        self.progress("handing the key over to the next roster")
        await self._has_key(session.scopes()[-1])
        self.progress("waiting for heartbeats")
        await self.in_step(roster)
        if roster.keys != ruling.keys:
            await self._settle(await self.newest())
        after = await books(session)
        return RosterChanged(
            roster.epoch,
            spell,
            (),
            tuple(o.name for o in joined),
            tuple(sorted(o.name for o in self.file.operators if o not in members)),
            before,
            after,
        )
