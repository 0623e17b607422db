"""Changes the roster (list of operators) of a running network: some join, and some may leave.

Every operator takes the steps of an independent operator (`grail_host.founding`,
docs/internals/roster.md). This module starts the newcomers, passes the statements in memory,
pays, mines and waits.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from contextlib import nullcontext, suppress
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

import anyio

from grail.apps.shipped import compile_shipped_apps
from grail.apps.zkbtc.roster import check_provable
from grail.bitcoin.addresses import Roster
from grail.client.chain.rosters import RosterChanged, publish_roster, read_reserves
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
from grail.protocol.requests.frames import ROSTER_SAY, ROSTER_VIEW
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
from grail_devnet.image.measure import measured_before
from grail_devnet.network import clusters
from grail_devnet.network.enclave_socket import SocketTransport
from grail_devnet.network.host_settings import tell_hosts
from grail_devnet.network.launcher import NAME as NSM
from grail_devnet.network.launcher import Launcher
from grail_devnet.network.roster_text import rebuild_roster_text
from grail_devnet.network.startup import READY_SECONDS, NetworkPlan, NetworkStarter, Progress
from grail_devnet.network.state import StateFolder
from grail_host.founding import handover, next_roster
from grail_host.founding.progress import call_enclave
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

HANDED_OVER_FILE = "entries-handed-over.txt"
"""The file in the state folder that lists the operators that left, once the members have their
entries of the keystore."""

POLL_SECONDS = 0.2


COIN = 250_000
"""Sats of the coin that pays the fee of a roster change. This is far above any fee."""


def _make_enclave_client(operator: Operator) -> TransportClient:
    return TransportClient(clusters.open_socket_transport([operator]), 0)


def _make_seat_statement(operator: Operator) -> Statement:
    return Statement(genesis.seat(operator.name, operator.key, operator.zones))


async def _fetch_roster_view(operator: Operator) -> RosterShown:
    return RosterShown.from_fields(await call_enclave(_make_enclave_client(operator), ROSTER_VIEW))


def _connect_by_sockets(
    sockets_by_url: Mapping[str, Path | None], hosts: Sequence[Host]
) -> nullcontext[Transport]:
    """Reach the enclaves of these hosts by their sockets, so that partitions do not matter."""
    return nullcontext(SocketTransport([sockets_by_url.get(host.url) for host in hosts]))


def _tally_roster_views(
    views: Mapping[XOnlyKey, RosterShown], domain: SigningDomain
) -> tuple[RosterState, frozenset[XOnlyKey]]:
    """Return the roster that most enclaves report, and the proven equivocators.

    Such a member signed two contradictory messages. No enclave links with it, so callers do not
    wait for it. Raises `Unavailable`.
    """
    states = Counter(view.state for view in views.values() if view.state)
    if not states:
        raise Unavailable("no operator reports a roster")
    ((majority_state, _),) = states.most_common(1)
    equivocators: set[XOnlyKey] = set()
    for view in views.values():
        with suppress(SignatureInvalid):
            view.check(domain)
            equivocators |= view.guilty
    return majority_state, frozenset(equivocators)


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
        leavers = [self.file.get_operator(name) for name in sorted(set(remove))]
        if non_members := [operator.name for operator in leavers if operator.key not in state.keys]:
            raise InvalidInput(
                f"{non_members[0]} is no longer in the roster", hint="stop it with `retire`"
            )
        check_provable(len(state.keys) + add - len(leavers), quorum or state.quorum)
        next_roster.check_churn_and_quorum(
            state, self.configuration, add, len(leavers), quorum or None
        )

    async def check_left(self, names: Collection[str]) -> None:
        """Make sure that the network no longer needs these operators.

        The members get the keystore's entries that only these operators have. Raises `InvalidInput`
        if one of them is in the newest roster, and `Unavailable` if entries could be lost.
        """
        state = await self.newest()
        leavers = [operator for operator in self.file.operators if operator.name in names]
        if member_names := sorted(o.name for o in leavers if o.key in state.keys):
            raise InvalidInput(
                f"{member_names[0]} is in the roster", hint="remove it by a roster change first"
            )
        backup_holders = [o for o in leavers if str(o.key) not in self._read_handed_over_keys()]
        offline_names = sorted(o.name for o in backup_holders if not self._is_enclave_running(o))
        # a quorum may be all who stored an entry
        if len(offline_names) >= self.configuration.quorum:
            raise Unavailable(
                f"{', '.join(offline_names)} are down, and may be the last to hold users' backups",
                hint="start each, so that its backups are copied: "
                f"grail devnet restart {offline_names[0]} --name {self.file.name}",
            )
        if {o.key for o in backup_holders} & await self._find_pending_leavers():
            await self._finish_keystore_handover(state)

    async def _find_pending_leavers(self) -> set[XOnlyKey]:
        """Return the keys that the last change removed, unless their entries were copied."""
        statuses = await self._gather_from_operators(
            self._list_live_operators(),
            lambda operator: _make_enclave_client(operator).fetch_status(),
        )
        seats = max((status.seats for status in statuses.values()), key=len, default=())
        removed_keys = set(seats[-2].keys) - set(seats[-1].keys) if len(seats) > 1 else set()
        return {key for key in removed_keys if str(key) not in self._read_handed_over_keys()}

    async def _finish_keystore_handover(self, state: RosterState) -> None:
        """Have the members copy the keystore's entries that their hosts have not copied yet.

        Raises `Unavailable` unless a quorum then has all entries and apps of the previous roster.
        """
        app_epochs = await self._wait_for_app_copies(state)
        live_operators = self._list_live_operators()
        sockets = dict(
            zip(
                (o.url for o in live_operators),
                clusters.open_socket_transport(live_operators).sockets,
                strict=True,
            )
        )
        peers = Peers(
            [Host(o.url, "", o.key) for o in live_operators], partial(_connect_by_sockets, sockets)
        )
        statements = await self._gather_from_operators(
            [o for o in live_operators if o.key in state.keys],
            lambda o: handover.complete_takeover(
                _make_enclave_client(o), peers, _make_seat_statement(o), app_epochs.get(o.key, 0)
            ),
        )
        if shortfall := handover.find_handover_blocker(state, statements.values()):
            raise Unavailable(
                str(shortfall),
                hint=f"{shortfall.hint}; see: grail devnet status --name {self.file.name}",
            )
        keys = "\n".join(
            sorted(
                self._read_handed_over_keys() | set(map(str, await self._find_pending_leavers()))
            )
        )
        write_private(self.folder.path / HANDED_OVER_FILE, keys.encode())

    async def _wait_for_app_copies(self, state: RosterState) -> dict[XOnlyKey, int]:
        """Wait while the members' hosts copy apps. Returns the epoch that each has reached."""
        members = self._list_live_operators(state.keys)
        async with HttpTransport(
            [Host(o.url, self.file.token) for o in members], timeout=5
        ) as hosts:

            async def fetch_app_inventory(operator: Operator) -> apps.Stock:
                index = members.index(operator)
                return apps.Stock.parse(await hosts.post(index, apps.STOCK, apps.ask_stock()))

            deadline = time.monotonic() + FOLLOW_SECONDS
            while True:
                stocks = await self._gather_from_operators(members, fetch_app_inventory)
                epochs = {key: inventory.epoch for key, inventory in stocks.items()}
                synced_count = sum(epoch >= state.epoch for epoch in epochs.values())
                if synced_count >= min(state.quorum, len(members)) or time.monotonic() > deadline:
                    return epochs
                await anyio.sleep(POLL_SECONDS)

    def _read_handed_over_keys(self) -> set[str]:
        """Return the keys, in hex, of the operators that left and whose entries were copied."""
        return set((read_private(self.folder.path / HANDED_OVER_FILE) or b"").decode().split())

    async def join(self, count: int) -> NetworkFile:
        """Start new operators. When this returns, they have read the rosters from the chain."""
        with bitcoind_process.reserve_free_ports(count) as ports:
            newcomers = await self._start_new_operators(ports)
        self.file = self._save_operator_list((*self.file.operators, *newcomers))
        await self._wait_for_epoch(newcomers, (await self.newest()).epoch)
        return self.file

    async def _start_new_operators(self, ports: Sequence[int]) -> list[Operator]:
        """Start an operator at each of these ports, and return when their enclaves answer."""
        operators = sorted(self.file.operators, key=lambda operator: operator.name)
        numbers = [int(operator.name.rpartition("-")[2]) for operator in operators]
        first_index = max(numbers)
        count = len(ports)
        # Skip the names of removed operators: a newcomer could not open the records that they left.
        while self.folder.get_credentials_path(genesis.operator_name(first_index)).exists():
            first_index += 1
        urls = {number: o.url for number, o in zip(numbers, operators, strict=True)}
        urls |= {
            first_index + 1 + offset: f"http://127.0.0.1:{port}"
            for offset, port in enumerate(ports)
        }
        # Removed operators leave gaps in the numbers. Each gap gets a URL where nobody listens.
        hosts = [
            Host(urls.get(number, NOBODY.url), self.file.token)
            for number in range(1, first_index + count + 1)
        ]
        replicas = max(len(operator.zones) for operator in operators)
        zones = len(clusters.zones_in(operators))
        plan = NetworkPlan(first_index + count, replicas=replicas, zones=zones)
        startup = NetworkStarter(plan, self.folder, self.backend, self.progress)
        startup.token = self.file.token
        indices = range(first_index, first_index + count)
        launcher = replace(Launcher.resume(self.folder), modules_node=f"{NSM}-{first_index + 1}")
        nodes = [
            node for node in plan.replica_names if operator_of(node) in plan.names[first_index:]
        ]
        self.backend.start(launcher.modules_node, {NSM: launcher.modules(nodes)})
        await startup.start_operators(self.node, hosts, indices, launcher)
        newcomers = []
        async with HttpTransport(hosts, timeout=READY_SECONDS) as transport:
            deadline = time.monotonic() + READY_SECONDS
            for index in indices:
                status = await startup.wait_for(transport, index, deadline)
                name = genesis.operator_name(index)
                url = hosts[index].url
                socket = self.folder.get_socket_path(plan.replica_names[index])
                newcomers.append(Operator(name, status.key, url, socket, plan.zones_of(index)))
                self.progress(f"{name} has started")
        await startup.start_standbys(indices, launcher)
        return newcomers

    async def runs(self, build: str) -> tuple[Image, tuple[str, ...]]:
        """Return an accepted build, and the names of the operators that run this build.

        `build` is the first digits of the build's PCR0 in hex. Raises `InvalidInput` unless exactly
        one accepted build begins with these digits.
        """
        views = await self._fetch_roster_views()
        state, _ = _tally_roster_views(views, self._signing_domain)
        matches = [image for image in state.images if image[0].hex().startswith(build.lower())]
        if len(matches) != 1:
            raise InvalidInput(
                f"{len(matches)} accepted builds begin with {build[:24]!r}, expected one",
                hint=", ".join(image[0].hex()[:12] for image in state.images),
            )
        # This uses the attestation documents that the other members have verified.
        members = together(views, {}, state).members
        member_keys = {member.seat.key for member in members if member.image == matches[0][0]}
        return matches[0], tuple(
            sorted(o.name for o in self.file.operators if o.key in member_keys)
        )

    async def leave(self, operator: Operator, *, leaving: bool) -> None:
        """Have an operator ask to leave the roster, or withdraw that request.

        This returns when most other operators know of it. Raises `InvalidInput` for an operator
        that is not in the roster, and `Unavailable`.
        """
        if operator.key not in (await self.newest()).keys:
            raise InvalidInput(f"{operator.name} is no longer in the newest roster")
        await next_roster.request_removal(_make_enclave_client(operator), leaving=leaving)
        deadline = time.monotonic() + FOLLOW_SECONDS
        while True:
            members = together(await self._fetch_roster_views(), {}).members
            if any(m.seat.key == operator.key and m.leaving == leaving for m in members):
                return
            if time.monotonic() > deadline:
                raise Unavailable(
                    f"{operator.name}'s request did not reach most other operators "
                    f"in {FOLLOW_SECONDS:.0f} s",
                    hint="see which operators are cut off: grail roster",
                )
            await anyio.sleep(POLL_SECONDS)

    async def _gather_from_operators[Read](
        self, operators: Sequence[Operator], task: Callable[[Operator], Awaitable[Read]]
    ) -> dict[XOnlyKey, Read]:
        """Run `task` for these operators concurrently. Returns the successful results by key."""
        results: dict[XOnlyKey, Read] = {}

        async def run_task(operator: Operator) -> None:
            with suppress(GrailError):
                results[operator.key] = await task(operator)

        async with anyio.create_task_group() as group:
            for operator in operators:
                group.start_soon(run_task, operator)
        return results

    async def _poll_until_ready(
        self,
        operators: Sequence[Operator],
        rosters: Sequence[Roster | RosterState | KeyTerms],
        is_ready: Callable[[Operator], Awaitable[bool]],
        description: str,
    ) -> list[Operator]:
        """Poll these operators until `is_ready` is true for all of them.

        After `LATE_SECONDS`, a quorum of each of the `rosters` suffices. Returns the operators for
        which `is_ready` is true. Raises `Unavailable`.
        """
        start_time = time.monotonic()
        while True:
            answers = await self._gather_from_operators(operators, is_ready)
            ready = [operator for operator in operators if answers.get(operator.key)]
            elapsed = time.monotonic() - start_time
            ready_keys = {operator.key for operator in ready}
            has_quorums = rosters and all(
                len(ready_keys & {*roster.keys}) >= roster.quorum for roster in rosters
            )
            missing = {operator.key for operator in operators} - ready_keys
            if not missing or (has_quorums and (missing <= self._late or elapsed > LATE_SECONDS)):
                self._late |= missing
                return ready
            if elapsed > FOLLOW_SECONDS:
                late_names = sorted(o.name for o in operators if o.key in missing)
                raise Unavailable(
                    f"{len(ready)} of {len(operators)} operators were {description} in "
                    f"{elapsed:.0f} s",
                    hint="look for the cause in the logs: "
                    f"grail devnet logs {late_names[0]} --name {self.file.name}",
                )
            await anyio.sleep(POLL_SECONDS)

    async def newest(self) -> RosterState:
        """Return the newest roster that enclaves report. Raises `Unavailable`."""
        return (await self._wait_for_roster())[0]

    async def _fetch_roster_views(self) -> dict[XOnlyKey, RosterShown]:
        return await self._gather_from_operators(self._list_live_operators(), _fetch_roster_view)

    async def _wait_for_roster(self) -> tuple[RosterState, frozenset[XOnlyKey]]:
        """Retry `_tally_roster_views()` while enclaves start. Raises `Unavailable`."""
        deadline = time.monotonic() + FOLLOW_SECONDS
        while True:
            try:
                return _tally_roster_views(await self._fetch_roster_views(), self._signing_domain)
            except Unavailable:
                if not self._list_live_operators() or time.monotonic() > deadline:
                    raise
            await anyio.sleep(POLL_SECONDS)

    @property
    def _signing_domain(self) -> SigningDomain:
        return SigningDomain(self.configuration.network.id, self.configuration.digest)

    async def in_step(self, roster: Roster) -> None:
        """Wait until the members are in sync: they know the roster, and exchange heartbeats."""
        _, equivocators = await self._wait_for_roster()
        members = self._list_live_operators(set(roster.keys) - equivocators)

        async def is_in_sync(operator: Operator) -> bool:
            view = await _fetch_roster_view(operator)
            state = view.state
            has_heartbeats = genesis.all_alive(view, min(len(members), roster.quorum))
            return state is not None and state.roster == roster and has_heartbeats

        description = f"in sync with the roster of epoch {roster.epoch}"
        await self._poll_until_ready(members, [roster], is_in_sync, description)

    async def wait_for_build(self, roster: Roster, pcr0: bytes) -> None:
        """Wait until no member sees another member on a build other than `pcr0`.

        An enclave keeps its links to a restarted peer until new ones replace them. Until then, it
        rejects a roster without the peer's old build, although heartbeats already arrive.
        After `LATE_SECONDS`, a quorum of the members suffices. Raises `Unavailable`.
        """
        _, equivocators = await self._wait_for_roster()
        members = self._list_live_operators(set(roster.keys) - equivocators)

        async def sees_only_this_build(operator: Operator) -> bool:
            sights = (await _fetch_roster_view(operator)).sights
            return all(sight.image in (None, pcr0) for sight in sights if sight.key in roster.keys)

        description = "connected only to members with the new build"
        await self._poll_until_ready(members, [roster], sees_only_this_build, description)

    def without(self, names: Collection[str]) -> NetworkFile:
        """Remove these operators from the network's file and from the hosts' settings."""
        self.file = self._save_operator_list(
            [o for o in self.file.operators if o.name not in names]
        )
        return self.file

    def _save_operator_list(self, operators: Sequence[Operator]) -> NetworkFile:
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
        old_state, equivocators = await self._wait_for_roster()
        state = next_roster.propose_roster(
            old_state,
            self.configuration,
            add=[_make_seat_statement(operator).seat for operator in joined],
            remove=set(old_state.keys) - {member.key for member in members},
            quorum=quorum or old_state.quorum,
            images=images,
        )
        old_members = self._list_live_operators(set(old_state.keys) - equivocators)
        rejections = list[str]()
        statements = {
            operator.key: _make_seat_statement(operator) for operator in (*joined, *old_members)
        }

        async def request_agreement(operator: Operator) -> bool:
            statement = statements[operator.key]
            others = list(statements.values())
            try:
                statement = await next_roster.agree_to_roster(
                    _make_enclave_client(operator), old_state, state, statement, others
                )
            except Refused as exc:
                rejections.append(f"{operator.name}: {exc}")
                return True  # a quorum may agree without it
            statements[operator.key] = statement
            return statement.agreed == state.digest and not statement.unlinked

        await self._poll_until_ready(joined, [], request_agreement, "ready to join")
        if joined and not rejections:
            self.progress("connecting to the new operators")
        if not rejections:
            await self._poll_until_ready(
                old_members, [old_state], request_agreement, "connected to the new operators"
            )
        if shortfall := next_roster.find_proposal_blocker(old_state, state, statements.values()):
            raise Unavailable(min(rejections, default=str(shortfall)))
        return state.roster

    def _load_or_create_payer(self, session: Session) -> Account:
        """Return the account that pays the fee of the roster change.

        The faucet cannot pay. Its coins are in blocks before the first header that enclaves know,
        so no enclave can check them.
        """
        path = self.folder.path / PAYER
        chain = session.network.chain
        return Account.load(path, chain) if path.exists() else Account.create(path, chain)

    async def _fund_payer(self, payer: Account, coin_count: int) -> None:
        """Pay the account a confirmed coin for each transaction that it will send."""
        await self._open_faucet().pay([(payer.address, COIN)] * coin_count)

    def _open_faucet(self) -> Faucet:
        network = self.configuration.network
        return Faucet.open(self.node, self.folder.path, network.grail_outpoint, network.chain)

    async def has_key(self) -> None:
        """Return when the members of the newest roster on the chain have their shares of the key.

        The members' hosts start this handover by themselves. This also finishes a roster change
        that was interrupted after its transaction was sent. Raises `Unavailable`.
        """
        session = await Session.open(
            self.file, await anyio.to_thread.run_sync(compile_shipped_apps)
        )
        try:
            # The transaction of an interrupted change may still lack blocks.
            [nft] = session.ledger.holders(session.zkbtc.nft)
            txid, depth = nft.outpoint.txid, session.network.k
            if (await self.node.transaction_status(txid)).confirmations < depth:
                await self._open_faucet().confirm_tx(txid, depth)
                await session.refresh()
            await self._wait_for_key_shares(session.scopes()[-1])
            await self._restore_roster_text(session.context().roster)
        finally:
            await session.close()
        # the last change was interrupted
        if self._list_live_operators(await self._find_pending_leavers()):
            await self._finish_keystore_handover(await self.newest())

    async def _restore_roster_text(self, roster: Roster) -> None:
        """Send the roster's text to the enclaves, if a stop during a change made them forget it."""
        previous = await self.newest()
        if previous.epoch >= roster.epoch:
            return
        seats = [_make_seat_statement(operator).seat for operator in self.file.operators]
        builds = [measured_before(build).registers for build in self.folder.builds]
        text = rebuild_roster_text(roster, previous, seats, builds).serialize()
        await self._gather_from_operators(
            self._list_live_operators(),
            lambda operator: call_enclave(_make_enclave_client(operator), ROSTER_SAY, text),
        )
        await self.in_step(roster)

    async def _wait_for_key_shares(self, scope: Scope) -> None:
        """Return when the members of this scope's roster have their shares of the key."""
        _, equivocators = await self._wait_for_roster()
        members = self._list_live_operators(set(scope.keys) - equivocators)
        terms = KeyTerms(scope.keys, scope.quorum)

        async def has_active_share(operator: Operator) -> bool:
            enclave = _make_enclave_client(operator)
            seats = (await enclave.fetch_status()).seats
            return await enclave.has_share(terms) and bool(seats and seats[-1].begun)

        await self._poll_until_ready(
            members, [terms], has_active_share, "given their share of the key"
        )

    def _list_live_operators(self, keys: Collection[XOnlyKey] | None = None) -> list[Operator]:
        candidates = (o for o in self.file.operators if keys is None or o.key in keys)
        return list(filter(self._is_enclave_running, candidates))

    def _is_enclave_running(self, operator: Operator) -> bool:
        name = f"{clusters.working(operator)[1]}/enclave"
        processes = (process for process in self.backend.list_processes() if process.name == name)
        return any(process.alive and not process.paused for process in processes)

    async def _wait_for_epoch(
        self, operators: Sequence[Operator], epoch: int, rosters: Sequence[Roster] = ()
    ) -> None:
        """Return when these operators have found the roster of this epoch on the chain.

        Raises `Unavailable`.
        """

        async def has_reached_epoch(operator: Operator) -> bool:
            enclave_epoch = (await _make_enclave_client(operator).fetch_status()).epoch
            return enclave_epoch is not None and enclave_epoch >= epoch

        description = f"updated to the roster of epoch {epoch}"
        await self._poll_until_ready(operators, rosters, has_reached_epoch, description)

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
        session = await Session.open(
            self.file, await anyio.to_thread.run_sync(compile_shipped_apps)
        )
        try:
            return await self._execute_change(session, remove, quorum, before, images)
        finally:
            await session.close()

    async def _execute_change(
        self,
        session: Session,
        remove: Collection[str],
        quorum: int | None,
        old_names: Collection[str],
        images: Collection[Image] | None,
    ) -> RosterChanged:
        old_roster = session.context().roster
        payer = self._load_or_create_payer(session)
        session.ledger.watch_scripts([payer.script])
        newcomers = [o for o in self.file.operators if o.name not in old_names]
        remaining_members = [
            o for o in self.file.operators if o.key in old_roster.keys and o.name not in set(remove)
        ]
        members = [*remaining_members, *newcomers]
        reserves_before = await read_reserves(session)
        roster = await self.agree(members, newcomers, quorum, images)
        self.progress(f"roster of epoch {roster.epoch}")
        await self._fund_payer(payer, 1)
        spell = await publish_roster(session, payer, roster)
        await self._open_faucet().confirm_tx(spell.txid, session.network.k)
        await session.refresh()
        self.progress(f"the roster transaction has {session.network.k} confirmations")
        participants = self._list_live_operators({*old_roster.keys, *roster.keys})
        await self._wait_for_epoch(participants, roster.epoch, [old_roster, roster])
        self.progress("resharing the group key with the next roster")
        await self._wait_for_key_shares(session.scopes()[-1])
        self.progress("waiting for heartbeats")
        await self.in_step(roster)
        if roster.keys != old_roster.keys:
            await self._finish_keystore_handover(await self.newest())
        reserves_after = await read_reserves(session)
        return RosterChanged(
            roster.epoch,
            spell,
            (),
            tuple(o.name for o in newcomers),
            tuple(sorted(o.name for o in self.file.operators if o not in members)),
            reserves_before,
            reserves_after,
        )
