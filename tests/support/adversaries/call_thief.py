"""A dishonest builder and prover, who joins parts of honest calls and asks the operator to sign.

No check of the wallet runs. Each proof is made for the dishonest transaction: over its true facts
if the circuit allows that, and else over the facts that the thief would like.
"""

from contextlib import suppress
from dataclasses import dataclass, replace

from grail.draft.app_call import draft_app_calls
from grail.draft.draft import CARRIER, Draft, Payment, Purse
from grail.errors import InvalidInput, Unsatisfied
from grail.protocol.charms import spell
from grail.protocol.charms.case import SpellCase, derive_facts
from grail.thefts.attempt import _submit_theft_to_operators


@dataclass(frozen=True)
class Part:
    """What one app spends, makes and proves. `signer` is an app's contract, or None for the thief."""

    contract: object
    coins: tuple
    outputs: tuple
    pays: tuple = ()
    act: object = None
    facts: tuple = ()
    minted: int = 0
    signer: object = None

    def gaining(self, token, units):
        """The part with more units of a token, or with None more sats, in its new pool."""
        pool, *rest = self.outputs
        if token is None:
            return replace(self, outputs=(replace(pool, sats=pool.sats + units), *rest))
        charms = {**pool.charms, token: pool.charms.get(token, 0) + units}
        charms = {app: data for app, data in charms.items() if data}
        return replace(self, outputs=(replace(pool, charms=charms), *rest))

    def ending_with(self, value):
        """The part with another value in the last field of its new pool."""
        pool, *rest = self.outputs
        charms = {**pool.charms, self.contract.nft: [*pool.charms[self.contract.nft][:-1], value]}
        return replace(self, outputs=(replace(pool, charms=charms), *rest))

    def paying(self, script):
        """The part with its one payment sent to another script."""
        return replace(self, pays=(replace(self.pays[0], script=script),))

    def adding(self, token):
        """The part with one unit of a further token in its one payment."""
        [paid] = self.pays
        return replace(self, pays=(replace(paid, charms={**paid.charms, token: 1}),))

    def spending(self, *coins):
        """The part with further coins at the app's address among its inputs."""
        return replace(self, coins=(*self.coins, *coins))


def unchanged(app):
    """A part that spends an app's pool, and makes it again as it was."""
    pool = app.inner.get_chain_state().pool
    return Part(app.contract, (pool,), (Payment(pool.output.script, pool.sats, pool.charms),))


def _case(built):
    at = built.context
    return SpellCase(built.tx, built.prevouts, built.bundles, at.record, at.network, None)


class Thief:
    def __init__(self, wallet):
        self.wallet, self.session = wallet, wallet.inner.session
        self.script = wallet.inner.account.script

    def parts(self, app, name, *given, sender=None):
        """The parts of an honest call: the app's, and then those of the apps that it uses."""
        self.wallet.portal.call(self.session.refresh)
        self.wallet.portal.call(app.inner.open_others)
        method = app.inner.description.get_method(name)
        call = app.inner.prepared(method, app.inner.reader.read(method, given, {}))
        purse = Purse((), sender.inner.guarded_script if sender else self.script, self.session.rate)
        [planned] = draft_app_calls(
            [call], purse, simulated=True, on_credit=True, first_coin=call.app.pool
        )
        built = planned.built
        case, acts = _case(built), {act.contract: act for act in built.acts}
        outputs = [Payment(each.script, each.sats, each.charms) for each in case.outputs]
        owner = {p.index: c for c, each in case.classes.items() for p in each.inputs}
        found = []
        for contract in dict.fromkeys([*(owner[at] for at in sorted(owner)), *acts]):
            classes = case.classes[contract]
            coins = tuple(built.spends[p.index].coin for p in classes.inputs)
            part = Part(contract, coins, tuple(outputs[p.index] for p in classes.outputs))
            if act := acts.get(contract):
                part = replace(
                    part,
                    pays=tuple(outputs[at] for at in act.pays),
                    act=act,
                    facts=case.acting[contract].facts,
                    minted=case.minted(contract),
                    signer=owner.get(act.signers[0]) if act.signers else None,
                )
            found.append(part)
        return found

    def build(self, *parts):
        """Join and prove parts. The thief pays what they lack, and keeps what is left."""
        self.wallet.portal.call(self.session.refresh)
        draft, purse, first = Draft(self.session.context()), self.session.purse(self.script), {}
        draft.locktime = draft.context.height - 1
        draft._check_charms_conserved = lambda: None
        for part in parts:
            first[part.contract] = len(draft.spends)
            draft.spend_guarded(part.contract, *part.coins)
            draft.payments += part.outputs
        first[None], acting = len(draft.spends), [each for each in parts if each.act]
        for part in acting:
            pays = tuple(draft.pay(p.script, p.sats, p.charms) for p in part.pays)
            signers = (first[part.signer],) if part.act.signers else ()
            draft.act(replace(part.act, pays=pays, signers=signers))
        minted = {part.contract.token: part.minted for part in parts}
        draft.spend(next(coin for coin in purse.coins if not coin.charms))
        for token, units in draft.compute_surplus(minted).items():
            if units < 0:
                draft.spend_units(purse, token, -units)
        draft.keep_rest(self.script, CARRIER, minted)
        draft.fund(purse)
        built = draft.assemble()
        return built.with_proofs([self._proof(built, part) for part in acting])

    @staticmethod
    def _proof(built, part):
        case, act = _case(built), part.act
        action = act.app.bundle.action(act.action)
        digest = spell.digest(case.d0, part.contract, action.number)
        at = built.spell.contracts.index(part.contract)
        with suppress(AssertionError, InvalidInput, Unsatisfied):  # no facts, or none that fit
            facts = derive_facts(action, case.classes[part.contract], case)
            proof = act.app.prove(act.action, digest, facts, act.private, explain=False)
            return spell.ContractProof(at, action.number, proof)
        proof = act.app.prove(act.action, digest, part.facts, act.private)
        return spell.ContractProof(at, action.number, proof)

    def answer(self, built):
        """The rule by which the operator refuses a transaction, or "" if he signs it."""
        account = self.wallet.inner.account
        [rule] = self.wallet.portal.call(
            _submit_theft_to_operators, self.session, account, "", built
        ).answers.values()
        return rule
