"""Sixteen enclaves and a chain in this process: real keys, real proofs, real headers.

Only sockets and hosts are left out: frames go in and out of `Enclave.reply` as bytes. An attack is
an edit of what `request` made.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from functools import cache, cached_property
from typing import Any

from drivers.circuits import quick
from fakes.made_chain import MadeChain

from grail.apps.zkbtc.deploy import draft_deploy, zkbtc_contract
from grail.apps.zkbtc.deposit import Deposit
from grail.apps.zkbtc.peg_in import draft_peg_in
from grail.apps.zkbtc.peg_out import draft_peg_out
from grail.apps.zkbtc.rules import ZkBtc
from grail.bitcoin.addresses import Roster
from grail.bitcoin.network import REGTEST, Network
from grail.bitcoin.psbt import Psbt
from grail.bitcoin.tx import Tx, TxIn, sighashes
from grail.contract.circuits.compiler import CompiledApp
from grail.crypto.frost import aggregate
from grail.crypto.schnorr import NUMS, KeyPair
from grail.draft.assembled import Act, Assembled, Context
from grail.draft.draft import CARRIER, Draft, Payment, Purse
from grail.protocol.charms.roster_record import Record
from grail.protocol.charms.rules import QuorumInput
from grail.protocol.requests import frames
from grail.protocol.requests.configuration import Configuration
from grail.protocol.requests.evidence import (
    DeployRecord,
    KnownChain,
    SigningRequest,
    TxEvidence,
    assemble,
)
from grail.protocol.requests.frames import Frame, Reply, Status
from grail.protocol.requests.key_frames import (
    commit_frame,
    package_of,
    read_offers,
    read_shares,
    share_frame,
)
from grail.protocol.requests.roster import FirstRoster, roster_fields
from grail.protocol.rounds.messages import Open, Promised, Vote
from grail.protocol.rounds.voting import Acceptor
from grail.types import OutPoint, Txid, TxOut
from grail.wallet.account import Account
from grail.wallet.coins import Coin
from grail_enclave.enclave import Enclave
from scenarios.quorum import first_state, give_share, signed_by_quorum

N, QUORUM = 16, 12
RATE = 2
KEYS = sorted((KeyPair(bytes([7, i]) * 16) for i in range(1, N + 1)), key=lambda k: k.public)
ROSTER = first_state([key.public for key in KEYS], QUORUM).roster


@cache
def zkbtc_app() -> CompiledApp:
    """The compiled zkBTC app."""
    return quick(ZkBtc)


def account(name: str) -> Account:
    """A user's key."""
    return Account(name, KeyPair(name.encode().rjust(32, b"\x01")), REGTEST)


ALICE, BOB, MALLORY = account("alice"), account("bob"), account("mallory")


_proven: dict[Txid, Assembled] = {}
"""Proofs made in this process: a proof takes most of a test's time and changes nothing."""


def prove(built: Assembled) -> Assembled:
    """The same transaction with its proofs; those of an equal transaction serve again."""
    name = built.tx.txid
    if name not in _proven:
        _proven[name] = built.prove()
    return replace(built, tx=_proven[name].tx, spell=_proven[name].spell)


@dataclass
class World:
    """A chain with zkBTC deployed on it, and what a client knows of it.

    The operators are the first of `KEYS`.
    """

    chain: MadeChain = field(default_factory=MadeChain)
    transactions: dict[Txid, Tx] = field(default_factory=dict)
    operators: int = N
    quorum: int = QUORUM
    _serial: int = 0

    @property
    def app(self) -> CompiledApp:
        """The app behind zkBTC; a world of hostile circuits has another one."""
        return zkbtc_app()

    def __post_init__(self) -> None:
        self.chain.mine_many(3)
        coin = self.give(account("grail"), 100_000)
        self.network = Network(REGTEST, coin.outpoint)
        self.zkbtc = zkbtc_contract(self.network, self.app)
        self.configuration = Configuration(
            self.network,
            self.chain.pinned,
            self.zkbtc.vk,
            operators=self.operators,
            quorum=self.quorum,
            single_party=True,
        )
        purse = Purse([], account("grail").script, RATE)
        built = draft_deploy(
            self.network, self.app, self.epoch0, coin, purse, height=self.chain.height + 1
        )
        self.deploy = prove(built).signed_by(account("grail"))
        self.confirm(self.deploy)
        self.deployed_at = self.chain.height
        self.chain.mine_many(self.network.k)

    @classmethod
    def begun(cls, operators: int = N, quorum: int = QUORUM) -> World:
        """A world of its own, copied from one that was made once."""
        made = _first_world(operators, quorum)
        world = cls.__new__(cls)
        world.__dict__.update(made.__dict__)
        world.chain = made.chain.fork(made.chain.height)
        world.transactions = dict(made.transactions)
        return world

    @cached_property
    def keys(self) -> list[KeyPair]:
        """The operators' keys, by rank."""
        return KEYS[: self.operators]

    @cached_property
    def epoch0(self) -> Roster:
        """The roster of epoch 0."""
        return first_state([key.public for key in self.keys], self.quorum).roster

    # The chain.

    def confirm(self, *txs: Tx) -> None:
        """Mine a block with these transactions."""
        self.transactions.update((tx.txid, tx) for tx in txs)
        self.chain.mine(*txs)

    def give(self, to: Account | bytes, sats: int, *, mined: bool = True) -> Coin:
        """A coin from a transaction of its own, in a block unless told otherwise."""
        self._serial += 1
        script = to if isinstance(to, bytes) else to.script
        source = OutPoint(Txid(self._serial.to_bytes(32, "big")), 0)
        tx = Tx(2, (TxIn(source, witness=(bytes(64),)),), (TxOut(sats, script),), 0)
        self.transactions[tx.txid] = tx
        if mined:
            self.chain.mine(tx)
        height = self.chain.height if mined else None
        return Coin(tx.outpoint(0), tx.outputs[0], {}, height=height)

    def coin(self, tx: Tx, vout: int, charms: Any = None) -> Coin:
        """An output of a known transaction."""
        self.transactions[tx.txid] = tx
        return Coin(tx.outpoint(vout), tx.outputs[vout], charms or {})

    @property
    def known(self) -> KnownChain:
        """What a client has fetched."""
        inclusions = {
            tx.txid: block.prove(tx.txid)
            for block in self.chain.blocks
            for tx in block.txs
            if tx.txid in self.transactions
        }
        return KnownChain(dict(self.transactions), inclusions, self.context.record, self.network)

    # What users ask for.

    @property
    def context(self) -> Context:
        """What drafts need to know."""
        bundle = self.app.bundle
        record = Record(self.zkbtc).extended(self.epoch0, self.deployed_at, self.network)
        return Context(self.network, record, self.chain.height + 1, {bundle.vk: bundle})

    def deposit(self, who: Account = ALICE, **terms: int) -> Deposit:
        """A deposit address."""
        return Deposit.of(self.context, who.script, who.internal_key, **terms)

    def paid(self, sats: int = 500_000, deep: bool = True, **terms: int) -> tuple[Deposit, Coin]:
        """A deposit that was paid and is k deep."""
        deposit = self.deposit(**terms)
        coin = self.give(deposit.script, sats)
        if deep:
            self.chain.mine_many(self.network.k - 1)
        return deposit, coin

    def peg_in(self, deposit: Deposit, coin: Coin, rate: int = RATE) -> Assembled:
        """The proven transaction that serves a deposit."""
        return prove(draft_peg_in(self.context, self.app, deposit, coin, rate))

    def peg_out(self, vault: Coin, held: Coin, burn: int, who: Account = ALICE) -> Assembled:
        """The proven transaction that burns zkBTC."""
        purse = Purse([held], who.script, RATE)
        return prove(
            draft_peg_out(self.context, self.app, [vault], purse, burn=burn, pay_to=who.script)
        )

    def psbt(self, built: Assembled, *accounts: Account) -> Psbt:
        """The PSBT with users' witnesses."""
        return built.psbt(self.transactions, *accounts)

    def request(self, built: Assembled, *accounts: Account) -> SigningRequest:
        """What a client would send."""
        return self.requested(self.psbt(built, *accounts))

    def requested(self, psbt: Psbt) -> SigningRequest:
        """What a client would send for a PSBT."""
        return assemble(psbt, [self.app.bundle.serialize()], self.known)

    def edited(self, built: Assembled, *accounts: Account, **changes: Any) -> SigningRequest:
        """The request with fields of its transaction changed, witnesses and evidence kept."""
        psbt = self.psbt(built, *accounts)
        return self.requested(replace(psbt, tx=replace(psbt.tx, **changes)))

    def signed(self, built: Assembled, replies: Sequence[Reply], *accounts: Account) -> Tx:
        """The final transaction, once as many operators as it takes are ready to sign it."""
        assert sum(reply.refusal is None for reply in replies) >= self.quorum
        spends = built.check().quorum_inputs
        return self.by_quorum(built.signed_by(*accounts), built.spent_outputs, spends)

    def shares(
        self, request: SigningRequest, votes: Sequence[Reply], enclaves: Sequence[Enclave]
    ) -> Callable[..., Tx]:
        """What a quorum of enclaves signs together, through their frames alone."""
        offers = [read_offers(sign(each, request, votes).unwrap())[0] for each in enclaves]
        seats = [self.epoch0.keys.index(each._key.public) + 1 for each in enclaves]
        commits = [offer.commit for offer in offers]
        package = package_of(commits)
        frame = share_frame(commits, request.serialize())
        given = [read_shares(ask(each, frame.kind, frame.body).unwrap()) for each in enclaves]

        def signed(built: Assembled, *accounts: Account) -> Tx:
            tx = built.signed_by(*accounts)
            spends = {
                spend.index: spend.output.merkle_root for spend in built.check().quorum_inputs
            }
            digests = sighashes(tx, built.spent_outputs, dict.fromkeys(spends))
            for place, (index, digest) in enumerate(digests.items()):
                parts = {seat: one[place] for seat, one in zip(seats, given, strict=True)}
                commitments = {seat: package[seat][place] for seat in seats}
                signature = aggregate(offers[0].group, parts, commitments, digest, spends[index])
                tx = tx.with_witness(index, (signature,))
            return tx

        return signed

    def by_quorum(self, tx: Tx, spent: Sequence[TxOut], spends: Sequence[QuorumInput]) -> Tx:
        """The transaction with the group's signature on these inputs, whoever was asked."""
        return signed_by_quorum(tx, spent, spends, self.operators, self.quorum)

    def served(self, sats: int = 500_000) -> tuple[Tx, int]:
        """A signed peg-in, not in a block yet, and what it minted."""
        built = self.peg_in(*self.paid(sats))
        request, enclaves = self.request(built), self.enclaves(self.quorum)
        votes = [vote(enclave, request) for enclave in enclaves]
        tx = self.signed(built, [sign(enclave, request, votes) for enclave in enclaves])
        self.transactions[tx.txid] = tx
        return tx, tx.outputs[0].sats

    # Enclaves.

    def deploy_record(self) -> DeployRecord:
        """What the record frame carries."""
        items = []
        for txin in self.deploy.inputs:
            parent = self.transactions[txin.outpoint.txid]
            items.append(TxEvidence(parent.serialize(), self.chain.prove(parent.txid)))
        return DeployRecord(
            self.deploy.serialize(),
            self.chain.prove(self.deploy.txid),
            (self.app.bundle.serialize(),),
            tuple(items),
        )

    @cached_property
    def first_roster(self) -> FirstRoster:
        """The roster with everybody's signature."""
        fields = roster_fields(self.epoch0)
        signatures = {
            key.public: ask(self.new(index), "first_roster/sign", fields).unwrap()
            for index, key in enumerate(self.keys)
        }
        return FirstRoster.gathered(self.epoch0, signatures)

    def bare(self, index: int = 0, **changes: Any) -> Enclave:
        """An enclave that knows the headers only."""
        enclave = self.new(index, **changes)
        self.feed(enclave)
        return enclave

    def new(self, index: int = 0, **changes: Any) -> Enclave:
        """An enclave that has made the key with the others, and knows no more."""
        enclave = Enclave(replace(self.configuration, **changes), self.keys[index])
        give_share(enclave, self.epoch0.keys, self.quorum)
        return enclave

    def feed(self, *enclaves: Enclave) -> None:
        """Show the chain's headers."""
        headers = [header.serialize() for header in self.chain.headers]
        for enclave in enclaves:
            for at in range(0, len(headers), 2_000):
                ask(enclave, frames.HEADERS, headers[at : at + 2_000]).unwrap()

    def enclaves(self, count: int | None = None) -> list[Enclave]:
        """Enclaves that are ready to sign."""
        first, record = self.first_roster.fields(), self.deploy_record().fields()
        made = [self.bare(index) for index in range(count or self.operators)]
        for enclave in made:
            ask(enclave, frames.FIRST_ROSTER_ACCEPT, first).unwrap()
            ask(enclave, frames.RECORD, record).unwrap()
        return made

    def enclave(self) -> Enclave:
        """One enclave that is ready to sign."""
        return self.enclaves(1)[0]

    def voted(self, request: SigningRequest) -> list[Reply]:
        """The votes of a quorum of fresh enclaves."""
        return [vote(enclave, request) for enclave in self.enclaves(self.quorum)]


def two_coins(world: World) -> tuple[Assembled, Coin, Coin, Coin]:
    """A peg-out of Alice's that also spends a coin of her own, and what it spends."""
    tx, minted = world.served()
    world.confirm(tx)
    vault, held = world.coin(tx, 0), world.coin(tx, 1, {world.zkbtc.token: minted})
    own = world.give(ALICE, 90_000)
    draft = Draft(world.context)
    draft.spend_guarded(world.zkbtc, vault)
    draft.spend(held, own)
    draft.pay_guard(world.zkbtc, minted - 100_000)
    draft.keep_rest(ALICE.script, CARRIER, {world.zkbtc.token: -100_000})
    draft.pay(BOB.script, 100_000)
    draft.change = Payment(ALICE.script, 60_000)
    draft.act(Act(world.zkbtc, zkbtc_app(), "settle"))
    return prove(draft.assemble()), vault, held, own


@cache
def _first_world(operators: int, quorum: int) -> World:
    world = World(operators=operators, quorum=quorum)
    _ = world.first_roster
    return world


def ask(enclave: Enclave, kind: str, body: Any = None) -> Reply:
    """One frame in, one reply out; both as bytes."""
    raw = Frame(kind, body).serialize()
    reply = Reply.parse(enclave.reply(raw).serialize())
    if reply.refusal is not None:
        key = Status.from_fields(enclave.reply(Frame("status").serialize()).body).key
        reply.refusal.verify(enclave.network_id, key, Frame.parse(raw).subject)
    return reply


def acting(enclave: Enclave) -> Acceptor:
    """The voting state of the newest roster that the enclave is a member of."""
    return list(enclave._epochs)[-1]


def roster_id(enclave: Enclave) -> bytes:
    """The id of the newest roster on its record; made up where there is none."""
    nft = Status.from_fields(enclave.reply(Frame("status").serialize()).body).roster
    return bytes(36) if nft is None else nft.serialize()


def vote(enclave: Enclave, request: SigningRequest) -> Reply:
    """Ask for a vote at the fast ballot."""
    return ask(enclave, frames.VOTE, request.serialize())


def sign(enclave: Enclave, request: SigningRequest, votes: Sequence[Reply]) -> Reply:
    """Have these votes locked, and ask for commitments."""
    frame = commit_frame([Vote.parse(reply.unwrap()) for reply in votes], request.serialize())
    return ask(enclave, frame.kind, frame.body)


def double_spend(own: Coin) -> Tx:
    """What the owner of a coin does with it instead."""
    spends = TxIn(own.outpoint, witness=(bytes(64),))
    return Tx(2, (spends,), (TxOut(own.sats - 10_000, ALICE.script),), 0)


def open_round(enclave: Enclave, number: int, request: SigningRequest) -> Reply:
    """Ask an operator to open a round."""
    frame = frames.open_frame(number, request.serialize())
    return ask(enclave, frame.kind, frame.body)


def promise(enclave: Enclave, opened: Reply, request: SigningRequest) -> Reply:
    """Ask for a promise."""
    frame = frames.promise_frame(Open.parse(opened.unwrap()), request.serialize())
    return ask(enclave, frame.kind, frame.body)


def ballot(enclave: Enclave, promises: Sequence[Reply], request: SigningRequest) -> Reply:
    """Ask for a vote that promises allow."""
    found = [Promised.from_fields(reply.unwrap()) for reply in promises]
    shown = list({votes: None for each in found for votes in each.decisions})
    frame = frames.ballot_frame([each.promise for each in found], shown, request.serialize())
    return ask(enclave, frame.kind, frame.body)


def round_votes(
    enclaves: Sequence[Enclave], request: SigningRequest, number: int = 1
) -> list[Reply]:
    """The votes of a later round, which the enclave at its place in `enclaves` opens."""
    opened = open_round(enclaves[number], number, request)
    promises = [promise(enclave, opened, request) for enclave in enclaves]
    return [ballot(enclave, promises, request) for enclave in enclaves]


def rule(reply: Reply) -> str:
    """The rule of a refusal; fails when it is none."""
    assert reply.refusal is not None, f"not refused: {reply.body!r:.80}"
    return reply.refusal.rule


__all__ = [
    "ALICE",
    "BOB",
    "KEYS",
    "MALLORY",
    "NUMS",
    "QUORUM",
    "ROSTER",
    "N",
    "World",
    "account",
    "acting",
    "ask",
    "ballot",
    "open_round",
    "promise",
    "prove",
    "roster_id",
    "round_votes",
    "rule",
    "sign",
    "vote",
    "zkbtc_app",
]
