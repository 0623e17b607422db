"""The rosters (lists of operators) that an enclave knows, and when each is in charge.

See docs/internals/protocol.md, section 11. The enclave signs one first roster, and accepts it once
every member has signed it. The deploy, the transaction that starts the network, puts this roster on
the chain. The deploy's block determines the height at which the roster takes charge. The enclave
checks the deploy in full.

One coin, the Grail NFT, holds the roster. Each later spend of the Grail NFT names a new roster. The
enclave checks the spend in the same way, once it is final (k blocks deep). A roster's time in
charge is its epoch.

An enclave that is not in the first roster learns all rosters from the chain. The configuration
names the outpoint that the deploy spends, so the enclave can recognise the deploy. If a
reorganisation removes the transaction of a roster, the enclave drops that and all later rosters.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from grail.bitcoin.addresses import Roster
from grail.bitcoin.spv import HeaderChain
from grail.bitcoin.tx import Tx
from grail.codec import decode, encode
from grail.crypto.schnorr import KeyPair
from grail.errors import GrailError, Incorrect, InvalidInput, Refused, SpellIncorrect
from grail.protocol.charms import rules
from grail.protocol.charms.app import Contract
from grail.protocol.charms.guarded_coins import Prevout
from grail.protocol.charms.roster_record import Record
from grail.protocol.requests.configuration import Configuration
from grail.protocol.requests.evidence import DeployRecord, TxEvidence
from grail.protocol.requests.frames import EpochSeat
from grail.protocol.requests.key_frames import KeyTerms
from grail.protocol.requests.roster import (
    FirstRoster,
    NextRoster,
    first_roster_digest,
    next_roster_digest,
    next_roster_fields,
    read_next_roster,
    read_roster,
    roster_fields,
    scope,
)
from grail.protocol.rounds.messages import MAX_OPERATORS, Scope
from grail.types import BlockHash, OutPoint, Txid
from grail_enclave.group.group_key import GroupKeys
from grail_enclave.rules.history import History
from grail_enclave.rules.rule import refused
from grail_enclave.state.caches import RequestBundles
from grail_enclave.state.records import Records
from grail_enclave.state.trusted_chain import TrustedState

ROSTERS = b"roster/"
"""Prefix of the names under which the enclave stores rosters."""

VOUCHED, FIRST, NEXT = (ROSTERS + name for name in (b"vouched", b"first", b"next"))
"""Names of three records:

- `VOUCHED`: the first roster, once this enclave has signed it.
- `FIRST`: the first roster, once this enclave has accepted it with all signatures.
- `NEXT`: the newest later roster that this enclave has signed."""

AGREED = ROSTERS + b"agreed"
"""Name of the record with the operator's choices for the next roster. A restarted enclave needs
them to finish a roster's transaction that it has voted for or locked."""

MAX_WISHES = 16
"""Maximum number of the operator's earlier choices for the next roster that are remembered."""


@dataclass(frozen=True, slots=True)
class Deployed:
    """The known rosters after one transaction of the Grail NFT.

    - `block`: the block of this transaction.
    - `began`: the id of each roster. It is the outpoint of the Grail NFT at the time when the
      roster's epoch began.
    - `record`: the rosters, with the heights from which they decide.
    - `port`: the outpoint of the Grail NFT after this transaction.
    """

    block: BlockHash
    began: tuple[OutPoint, ...]
    record: Record
    port: OutPoint

    @property
    def nft(self) -> OutPoint:
        """The id of the newest roster."""
        return self.began[-1]


class Membership:
    """One enclave's first roster, and its record of all rosters on the chain."""

    def __init__(
        self,
        configuration: Configuration,
        headers: HeaderChain,
        key: KeyPair,
        keys: GroupKeys,
        records: Records,
    ) -> None:
        self._configuration = configuration
        self._headers = headers
        self._key = key
        self._keys = keys
        self._records = records
        self._signed_first, accepted = self._load_roster(VOUCHED), self._load_roster(FIRST)
        self._accepted = None if accepted is None else accepted[0]
        self._steps: list[Deployed] = []
        agreed = records.get(AGREED)
        self._agreed = () if agreed is None else tuple(map(read_next_roster, decode(agreed)))

    def _load_roster(self, name: bytes) -> tuple[Roster, bytes] | None:
        raw = self._records.get(name)
        if raw is None:
            return None
        roster, signature = decode(raw)
        return read_roster(roster), signature

    def _store_roster(self, name: bytes, roster: Roster, signature: bytes = b"") -> None:
        self._records.put(name, encode([roster_fields(roster), signature]))

    @property
    def accepted(self) -> Roster | None:
        """The first roster, once all its members have signed it."""
        return self._accepted

    @property
    def agreed(self) -> tuple[Roster, ...]:
        """The operator's choices for the next roster. The present choice is last."""
        return self._agreed

    @property
    def _steps_on_chain(self) -> list[Deployed]:
        """One `Deployed` for each transaction of the Grail NFT that is on the heaviest chain."""
        for count, step in enumerate(self._steps):
            if self._headers.height_of(step.block) is None:
                return self._steps[:count]
        return self._steps

    @property
    def deployed(self) -> Deployed | None:
        """The rosters as of the heaviest chain's tip, or None before the deploy."""
        steps = self._steps_on_chain
        return steps[-1] if steps else None

    @property
    def began(self) -> tuple[OutPoint, ...]:
        """The ids of all rosters on the chain."""
        deployed = self.deployed
        return () if deployed is None else deployed.began

    @property
    def record(self) -> Record:
        """All rosters on the heaviest chain. The record is empty before the deploy."""
        deployed = self.deployed
        return self._empty_record() if deployed is None else deployed.record

    def _empty_record(self) -> Record:
        return Record(Contract.parse(self._configuration.zkbtc))

    def scope(self, epoch: int) -> Scope:
        """Return the scope of an epoch: the context in which its messages are valid.

        Raises `Refused` ViewStale or RosterInvalid.
        """
        deployed = self.deployed
        entry = None if deployed is None else deployed.record.epoch(epoch)
        if deployed is None or entry is None:
            raise Refused(
                "ViewStale",
                "no such roster is on record",
                got="none" if deployed is None else f"{len(deployed.began)} epochs",
                expected="a confirmed deploy" if deployed is None else f"epoch {epoch}",
            )
        policy = self._configuration
        try:
            return scope(policy.network.id, entry.roster, deployed.began[epoch], policy.digest)
        except InvalidInput as exc:
            raise Refused("RosterInvalid", str(exc)) from exc

    def seats(self, begun: Callable[[int], bool]) -> tuple[EpochSeat, ...]:
        """Return the known epochs, with this enclave's seat in each.

        `begun` returns whether this enclave has begun to vote in an epoch.
        """
        own_key = self._key.public
        return tuple(
            EpochSeat(
                epoch.number,
                began,
                epoch.roster.keys,
                epoch.roster.quorum,
                epoch.roster.internal_key,
                epoch.start,
                epoch.roster.keys.index(own_key) if own_key in epoch.roster.keys else None,
                begun(epoch.number),
            )
            for epoch, began in zip(self.record.epochs, self.began, strict=True)
        )

    def newest(self) -> Roster:
        """Return the newest roster on the chain. Raises `Refused` ViewStale before the deploy."""
        if not self.record.rosters:
            raise Refused("ViewStale", "no roster is on record", expected="a confirmed deploy")
        return self.record.rosters[-1]

    def epochs(self) -> tuple[int, ...]:
        """Return the known epochs in which this enclave has a seat, the oldest first."""
        rosters = self.record.rosters
        return tuple(each.epoch for each in rosters if self._key.public in each.keys)

    def sign(self, roster: Roster) -> bytes:
        """Sign a first roster. Raises `Refused`.

        The enclave signs only one first roster. A repeated call returns the same signature.
        """
        self._check_first_roster(roster)
        if self._signed_first is not None and self._signed_first[0] != roster:
            raise Refused(
                "RosterFixed",
                "this enclave has signed another first roster",
                hint="to agree on another roster, start the enclaves again with empty stores",
            )
        if self._signed_first is None:
            policy, dealing = self._configuration, self._keys.digest(terms_of(roster))
            digest = first_roster_digest(policy.network.id, policy.digest, roster, dealing)
            self._signed_first = (roster, self._key.sign(digest))
            self._store_roster(VOUCHED, *self._signed_first)
        return self._signed_first[1]

    def accept(self, first: FirstRoster) -> Roster:
        """Accept the first roster, which every member must have signed. Raises `Refused`."""
        self._check_first_roster(first.roster)
        if self._accepted is not None and self._accepted != first.roster:
            raise Refused("RosterFixed", "this enclave has accepted another first roster")
        try:
            policy, dealing = self._configuration, self._keys.digest(terms_of(first.roster))
            roster = first.check(policy.network.id, policy.digest, dealing)
        except Incorrect as exc:
            raise Refused("RosterInvalid", str(exc)) from exc
        deployed = self.deployed
        if deployed is not None and deployed.record.rosters[0] != roster:
            raise Refused("RosterFixed", "another deploy is on record")
        self._accepted = roster
        self._keys.set_group_key(roster.internal_key)
        self._store_roster(FIRST, roster)
        return roster

    def sign_next(self, roster: Roster) -> bytes:
        """Sign a next roster that contains this enclave's key. Raises `Refused`.

        The signature does not put the roster in charge. Only the chain decides which roster signs.
        """
        before, policy = self._check_next_roster(roster), self._configuration
        self._check_own_seat(roster)
        # A restarted enclave keeps its own key only if it finds a stored key share or roster.
        self._store_roster(NEXT, roster)
        return self._key.sign(next_roster_digest(policy.network.id, policy.digest, before, roster))

    def agree(self, following: NextRoster) -> None:
        """Note the next roster that the operator wants. Every new member must have signed it.

        From now on, this enclave votes for a transaction that names this roster, until the operator
        chooses another one. If the transaction for an earlier choice already has votes, the enclave
        still helps to finish it. Raises `Refused`.
        """
        before, policy = self._check_next_roster(following.roster), self._configuration
        try:
            current = self.record.rosters[-1]
            chosen = following.check(policy.network.id, policy.digest, before, current)
        except Incorrect as exc:
            raise Refused("RosterInvalid", str(exc)) from exc
        others = [each for each in self._agreed if each.epoch == chosen.epoch and each != chosen]
        self._agreed = (*others[-MAX_WISHES:], chosen)
        self._records.put(AGREED, encode([next_roster_fields(each) for each in self._agreed]))

    def _check_next_roster(self, roster: Roster) -> OutPoint:
        """Return the id of the newest roster, if this roster may follow it.

        Raises `Refused` if it may not (threats R3, S8).
        """
        deployed, min_quorum = self.deployed, self._configuration.quorum
        if deployed is None:
            raise Refused("ViewStale", "no roster is on record", expected="a confirmed deploy")
        if roster.epoch != len(deployed.began):
            raise Refused(
                "RosterInvalid",
                "the epoch of the next roster is wrong",
                got=str(roster.epoch),
                expected=str(len(deployed.began)),
            )
        size, quorum = len(roster.keys), roster.quorum
        if quorum < min_quorum or 3 * quorum <= 2 * size or size > MAX_OPERATORS:
            raise Refused(
                "RosterInvalid",
                "the size of the next roster, or its quorum, is not allowed",
                got=f"{quorum} of {size}",
                expected=f"a quorum of {min_quorum} or more, above two thirds of at most "
                f"{MAX_OPERATORS}",
            )
        self._check_internal_key(roster)
        self._check_no_former_member(roster, deployed.record)
        return deployed.nft

    def _check_no_former_member(self, roster: Roster, record: Record) -> None:
        """Raise `Refused` if the roster has the key of a former member (threat R7).

        Without this check, an expelled member could return with its old key, after the enclaves
        have forgotten what it promised.
        """
        newest = record.rosters[-1].keys
        former = {key for each in record.rosters[:-1] for key in each.keys} - set(newest)
        for key in roster.keys:
            if key in former:
                raise Refused(
                    "RosterInvalid",
                    "the next roster has a key that left an earlier roster",
                    got=str(key),
                    expected="a new key",
                    hint="give the returning operator a new key",
                )

    def _check_internal_key(self, roster: Roster) -> None:
        """Raise `Refused` unless the roster's taproot internal key is the group key (threat S8).

        Somebody could know the whole secret of any other key. For a first roster, this enclave must
        have a share of the group key. Later rosters keep the group key.
        """
        share = self._keys.share(terms_of(roster))
        group_key = self.record.group_key or (None if share is None else share.group.key)
        if roster.internal_key != group_key:
            raise Refused(
                "RosterInvalid",
                "the roster's internal key is not the group key",
                got=str(roster.internal_key),
                expected="a key that these members made" if group_key is None else str(group_key),
            )

    def _check_first_roster(self, roster: Roster) -> None:
        policy = self._configuration
        expected = (policy.quorum, policy.operators)
        if (roster.quorum, len(roster.keys)) != expected or roster.epoch != 0:
            raise Refused(
                "RosterInvalid",
                "the size of the first roster, its quorum or its epoch is wrong",
                got=f"{roster.quorum} of {len(roster.keys)}",
                expected=f"{policy.quorum} of {policy.operators}",
            )
        self._check_own_seat(roster)
        self._check_internal_key(roster)

    def _check_own_seat(self, roster: Roster) -> None:
        if self._key.public not in roster.keys:
            raise Refused(
                "NotMember", "this enclave's key is not in the roster", got=str(self._key.public)
            )

    def deploy(self, deploy: DeployRecord, trusted: TrustedState) -> Deployed:
        """Add a confirmed transaction of the Grail NFT to the record.

        The transaction is the deploy, or a later spend that names the next roster. Raises
        `Refused`.
        """
        try:
            tx = Tx.parse(deploy.tx)
            height = self._headers.confirmed(tx, deploy.inclusion)
        except GrailError as exc:
            raise Refused("NotConfirmed", f"deploy: {exc}") from exc
        steps = self._steps_on_chain
        existing = next((step for step in steps if step.port.txid == tx.txid), None)
        if existing is not None:
            return steps[-1]
        if not steps:
            new_step = self._read_deploy(tx, deploy, height, trusted)
        elif steps[-1].port not in [txin.outpoint for txin in tx.inputs]:
            raise Refused(
                "RosterFixed",
                "another deploy is on record, or an earlier spend of the Grail NFT is missing",
            )
        else:
            new_step = self._read_roster_change(steps[-1], tx, deploy, height, trusted)
        self._steps = [*steps, new_step]
        if new_step.record.group_key is not None:
            self._keys.set_group_key(new_step.record.group_key)
        return new_step

    def _read_deploy(
        self, tx: Tx, deploy: DeployRecord, height: int, trusted: TrustedState
    ) -> Deployed:
        """Return the record after the deploy.

        A member must have accepted the first roster before. Other enclaves take this roster from
        the chain. They can trust the roster, because the deploy spends an outpoint that the
        configuration names, and only that outpoint's owner could spend it.
        """
        outpoint = self._configuration.network.grail_outpoint
        if tx.inputs[0].outpoint != outpoint:
            raise Refused(
                "RosterInvalid",
                "deploy: input 0 does not spend the configured outpoint",
                got=str(tx.inputs[0].outpoint),
                expected=str(outpoint),
            )
        block = deploy.inclusion.block
        if self._accepted is None:
            self._check_confirmations(tx, block)
        checked = self._check_transaction(tx, deploy, self._empty_record(), trusted)
        port, roster = self._find_nft_outpoint(checked), checked.named
        if roster is None or self._accepted not in {None, roster}:
            raise Refused("RosterInvalid", "the deploy does not name the accepted first roster")
        if self._accepted is None and self._key.public in roster.keys:
            raise Refused(
                "RosterInvalid",
                "this enclave is in the deploy's roster, but no first roster was accepted yet",
            )
        record = self._empty_record().extended(roster, height, self._configuration.network)
        return Deployed(block, (port,), record, port)

    def _read_roster_change(
        self, last: Deployed, tx: Tx, deploy: DeployRecord, height: int, trusted: TrustedState
    ) -> Deployed:
        block = deploy.inclusion.block
        self._check_confirmations(tx, block)
        checked = self._check_transaction(tx, deploy, last.record, trusted)
        port = self._find_nft_outpoint(checked)
        if checked.named is None:
            raise Refused("RosterInvalid", "record: a spend of the Grail NFT names no roster")
        record = last.record.extended(checked.named, height, self._configuration.network)
        return Deployed(block, (*last.began, port), record, port)

    def _check_confirmations(self, tx: Tx, block: BlockHash) -> None:
        depth, min_depth = self._headers.depth(block), self._configuration.network.k
        if depth < min_depth:
            raise Refused(
                "NotConfirmed",
                f"transaction {tx.txid} of the Grail NFT is not deep enough",
                got=f"{depth} confirmations",
                expected=f"{min_depth}",
            )

    def _find_nft_outpoint(self, checked: rules.CheckedTx) -> OutPoint:
        """Return the outpoint of the Grail NFT after its transaction. Raises `Refused`."""
        nft = Contract.parse(self._configuration.zkbtc).nft
        vouts = [index for index, charms in enumerate(checked.charms) if nft in charms]
        if len(vouts) != 1:
            raise Refused(
                "RosterInvalid",
                "record: exactly one output must hold the Grail NFT",
                got=str(len(vouts)),
            )
        return OutPoint(checked.tx.txid, vouts[0])

    def _check_transaction(
        self, tx: Tx, deploy: DeployRecord, record: Record, trusted: TrustedState
    ) -> rules.CheckedTx:
        items: dict[Txid, TxEvidence] = {item.tx.txid: item for item in deploy.evidence}
        bundles = RequestBundles(deploy.bundles, trusted.bundles)
        history = History(items, bundles, trusted)
        prevouts = []
        for txin in tx.inputs:
            outputs = history.tx(txin.outpoint.txid).outputs
            if txin.outpoint.vout >= len(outputs):
                raise Refused("PrevoutMismatch", f"deploy: {txin.outpoint} does not exist")
            out = outputs[txin.outpoint.vout]
            prevouts.append(Prevout(out.sats, out.script, history.charms(txin.outpoint)))
        try:
            return rules.correct(tx, prevouts, bundles, record, self._configuration.network)
        except SpellIncorrect as exc:
            raise refused(exc) from exc


def terms_of(roster: Roster) -> KeyTerms:
    """Return the members and the quorum of a roster."""
    return KeyTerms(roster.keys, roster.quorum)
