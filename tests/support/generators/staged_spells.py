"""Transactions in stages on the spellbook's network, which are correct until a test spoils them."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from random import Random

from generators import spellbook as book
from generators.spellbook import OTHER_POOL, POOL, TOKEN, ZKBTC, coin, guard, outpoint, person
from grail.bitcoin.tx import Tx, TxIn
from grail.protocol.charms import rules
from grail.protocol.charms.public_inputs import Inputs
from grail.protocol.charms.spell import Spell
from grail.protocol.charms.stage_format import (
    PassedPort,
    StageAction,
    StageLayout,
    encode_stages,
    wrap_stages,
)
from grail.types import MAX_MONEY, TxOut

GOLD, CASH, SHARE = TOKEN.token, ZKBTC.token, POOL.token
SWAP, ADD, PAY = 1, 2, 4
BOB = person("bob")
WITNESS = (bytes(64),)


@dataclass
class StagedDraft:
    """As `spellbook.Draft`. `body` and `proofs` replace what the layouts would give."""

    inputs: list
    outs: list
    layouts: list
    change: list = field(default_factory=list)
    locktime: int = 0
    record: object = book.FIRST
    bundles: dict = field(default_factory=lambda: book.BUNDLES)
    sequences: dict = field(default_factory=dict)
    unsigned: tuple = ()
    """The users' inputs that have no witness."""
    apps: tuple | None = None
    body: bytes | None = None
    proofs: list | None = None

    @property
    def prevouts(self):
        return [prevout for _, prevout in self.inputs]

    def list_apps(self):
        ports = [o for each in self.layouts for o in each.outs if isinstance(o, PassedPort)]
        held = [each.charms for each in (*self.prevouts, *ports)]
        outs = [charms for _, _, charms in self.outs]
        return self.apps or Spell.build(outs, spent=[app for each in held for app in each]).apps

    def encode(self):
        return encode_stages(self.layouts, self.list_apps()) if self.body is None else self.body

    def tx(self):
        proofs = self.proofs or [bytes(128) for each in self.layouts for _ in each.actions]
        outs = [charms for _, _, charms in self.outs]
        spell, script = wrap_stages(self.encode(), proofs, outs, self.list_apps())
        no_witness = {*self.unsigned, *(index for each in self.layouts for index in each.ins)}
        inputs = tuple(
            TxIn(spent, b"", self.sequences.get(i, 0xFFFFFFFD), () if i in no_witness else WITNESS)
            for i, (spent, _) in enumerate(self.inputs)
        )
        outputs = [TxOut(sats, script_) for sats, script_, _ in self.outs]
        outputs += [TxOut(0, spell.op_return()), TxOut(0, script), *self.change]
        return Tx(2, inputs, tuple(outputs), self.locktime)

    def check(self, tx=None, verify=book.yes):
        context = self.bundles, self.record, book.NETWORK
        return rules.correct(tx or self.tx(), self.prevouts, *context, verify=verify)

    def edit(self, index, **changes):
        """Change a stage's layout."""
        self.layouts[index] = replace(self.layouts[index], **changes)
        return self

    def edit_action(self, index, **changes):
        """Change a stage's first action."""
        first, *others = self.layouts[index].actions
        return self.edit(index, actions=(replace(first, **changes), *others))


def reserves(gold, cash, contract=POOL):
    """The charms of a pool."""
    return {contract.nft: book.pool_state(gold), GOLD: gold, CASH: cash}


def zap():
    """Bob sells 100 of his 150 GOLD for 180 CASH, and deposits the rest and 90 CASH for 7 shares."""
    return StagedDraft(
        [
            (outpoint("port"), coin(1_000, guard(POOL), reserves(1_000, 2_000))),
            (outpoint("bob's"), coin(5_000, BOB, {GOLD: 150})),
        ],
        [(1_000, guard(POOL), reserves(1_150, 1_910)), (1_000, BOB, {CASH: 90, SHARE: 7})],
        [
            StageLayout(
                (0,), (PassedPort(1_000, reserves(1_100, 1_820)),), (StageAction(POOL, SWAP),)
            ),
            StageLayout((-1,), (0,), (StageAction(POOL, ADD, 7),)),
        ],
        change=[TxOut(2_500, BOB)],
    )


def two_payments():
    """In each of two stages, Bob signs for a payment of 10 GOLD to Carol."""
    draft = zap()
    pays = Inputs(args=(7,), pays=(1,), signers=(2,))
    draft.outs = [
        (1_000, guard(POOL), reserves(980, 2_000)),
        (1_000, BOB, {GOLD: 150}),
        *[(1_000, person("carol"), {GOLD: 10})] * 2,
    ]
    draft.change = []
    actions = (StageAction(POOL, PAY, 0, pays),)
    draft.layouts = [
        StageLayout((0,), (PassedPort(1_000, reserves(990, 2_000)), 2), actions),
        StageLayout((-1,), (0, 3), actions),
    ]
    return draft


def too_rich():
    """The first stage borrows twice all bitcoins, and the second gives them to the purse."""
    port = PassedPort(MAX_MONEY, reserves(1_100, 1_820))
    return zap().edit(0, outs=(port, port)).edit(1, ins=(-1, -2))


def draw_random(chance: Random) -> StagedDraft:
    """Random swaps, deposits and payments in two pools. The sum balances, but stages may borrow."""
    pools = dict.fromkeys((POOL, OTHER_POOL), (3000, 1000, 2000))
    wallet = {each: chance.choice((1, 40, 400)) for each in (GOLD, CASH, SHARE, OTHER_POOL.token)}
    note = {POOL.nft: [1, b"a free state"]} if chance.random() < 0.3 else {}
    draft = StagedDraft([], [], [], locktime=chance.choice((0, 150)))
    draft.inputs.append((outpoint("bob's"), coin(chance.choice((50, 9_000)), BOB, dict(wallet))))
    draft.inputs.append((outpoint("dave's"), coin(600, person("dave"), note)))
    stages = [
        sorted(chance.sample([*pools], chance.randint(1, 2))) for _ in range(chance.randint(2, 5))
    ]
    held_at, passed_count = {}, 0
    for index, contracts in enumerate(stages):
        ins, outs, actions = [], [], []
        for pool in contracts:
            sats, gold, cash = pools[pool]
            if pool not in held_at:
                held_at[pool] = len(draft.inputs)
                port = coin(sats, guard(pool), reserves(gold, cash, pool))
                draft.inputs.append((outpoint(str(pool)), port))
            ins.append(held_at[pool])
            paid_sats, paid_gold, paid_cash = (chance.randint(-50, 50) for _ in range(3))
            pools[pool] = sats + 10 * paid_sats, gold + paid_gold, cash + paid_cash
            wallet[GOLD] -= paid_gold
            wallet[CASH] -= paid_cash
            charms = reserves(*pools[pool][1:], pool)
            if any(pool in later for later in stages[index + 1 :]):
                passed_count += 1
                held_at[pool] = -passed_count
                outs.append(PassedPort(pools[pool][0], charms))
            else:
                outs.append(len(draft.outs))
                draft.outs.append((pools[pool][0], guard(pool), charms))
            action = StageAction(pool, chance.choice((SWAP, ADD, PAY)))
            if action.number == ADD:
                action = replace(action, minted=chance.randint(-30, 30))
                wallet[pool.token] += action.minted
            if action.number == PAY:
                signer = 1 + len(contracts) + chance.randrange(2)
                action = replace(action, x=Inputs((index,), (), (len(outs),), (signer,)))
                outs.append(len(draft.outs))
                draft.outs.append((330, person("carol"), {GOLD: 5}))
                wallet[GOLD] -= 5
            actions.append(action)
        draft.layouts.append(StageLayout(tuple(ins), tuple(outs), tuple(actions)))
    rest = {token: units for token, units in wallet.items() if units > 0}
    draft.outs.append((0, BOB, rest | note))
    return draft


def spoil_randomly(draft: StagedDraft, chance: Random) -> StagedDraft:
    """Make one change to the stages that keeps their grammar."""
    index = chance.randrange(len(draft.layouts))
    layout = draft.layouts[index]

    def replace_one(items, new):
        at = chance.randrange(len(items) + 1)
        return (*items[:at], *chance.choice(((), (new,))), *items[at + chance.randrange(2) :])

    match chance.randrange(6):
        case 0:
            draft.edit(index, ins=replace_one(layout.ins, chance.randint(-3, 4)))
        case 1:
            draft.edit(index, outs=replace_one(layout.outs, chance.randrange(len(draft.outs))))
        case 2:
            draft.edit_action(index, minted=layout.actions[0].minted + chance.choice((-1, 1)))
        case 3:
            x = Inputs((1,), (), (chance.randrange(4),), (chance.randrange(6),))
            draft.edit_action(index, number=PAY, minted=0, x=x)
        case 4:
            draft.layouts.insert(chance.randrange(len(draft.layouts)), draft.layouts.pop(index))
        case _:
            at = chance.randrange(len(draft.outs))
            sats, script, charms = draft.outs[at]
            script = chance.choice((script, BOB, guard(POOL), guard(ZKBTC)))
            draft.outs[at] = sats, script, charms | chance.choice(({}, {GOLD: 5}))
    return draft
