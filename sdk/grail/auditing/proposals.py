"""Proposes invariants for a class that has none, by what its calls were seen to do."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from inspect import signature
from itertools import combinations

from grail.auditing.books import Books, ObservedCall, format_field
from grail.auditing.redemptions import read_stated_reserves
from grail.contract.audit.simulation import AuditChain
from grail.contract.audit.steps import SearchNode, StepInput
from grail.contract.compiled.description_checks.sales import find_declared_trades
from grail.contract.datatypes.values import Number, Token, Wide

SAMPLE = 100
"""How many calls of each action are sampled. An exact equation is tested on all of them."""

BACKED = '''\
@grail.invariant
def {name}_are_backed(self, step):
    """The pool can pay all of `{name}`."""
    return sum(self.{name}.values()) <= self.holds({token})
'''

PAID_FOR = '''\
@grail.invariant
def {name}_follow_payments(self, step):
    """`{name}` is credited at most what comes in, and debited at least what goes out."""
    if step.action in {actions}:  # an owner may take the funds
        return True
    change = sum(self.{name}.values()) - sum(step.before.{name}.values())
    return change <= self.holds({token}) - step.before.holds({token})
'''

PRODUCT = '''\
@grail.invariant
def the_product_never_falls(self, step):
    """No trade lowers the product of the reserves."""
    old, new = ({x} * {y} for p in (step.before, self))
    return step.action not in {actions} or new >= old
'''

ROUND_TRIP = '''\
@grail.invariant
def a_round_trip_gains_nothing(self, step):
    """Nobody gets something for nothing from several calls in a row."""
    return min(step.flows_in_a_row) < 0 or max(step.flows_in_a_row) == 0
'''


def propose_invariants(
    chain: AuditChain, accepted: Mapping[str, Sequence[tuple[SearchNode, StepInput]]]
) -> list[str]:
    """Return the code of each invariant that fits the app. It need not hold."""
    observed = {
        action: [_observe_call(chain, node, step) for node, step in accepted[action]]
        for action in (*chain.plain.methods, "")  # "" is a step that only waits
        if accepted.get(action)
    }
    calls = [call for action in observed if action for call in observed[action][:SAMPLE]]
    tokens = _format_token_names(chain)
    deployed = [node.list_states()[0] for name in observed for node, _ in accepted[name][:SAMPLE]]
    # First look for exact equations: a token's holdings equal a sum of the recorded amounts.
    books = Books(chain, tokens, list(dict.fromkeys(deployed)), observed)
    backings = {place: equality for place in tokens if (equality := books.find_backing(place))}
    # For the other tokens, the holdings may still cover a map's sum.
    unbalanced = {
        p: token for p, token in tokens.items() if p not in backings or backings[p].violating_calls
    }
    gains = [call for call in calls if max(call.gets) > 0]
    only_trades = bool(gains) and all(
        _is_often_true([min(call.gets) < 0 for call in gains if call.action == name])
        for name in {call.action for call in gains}
    )
    return [
        *(books.propose_backing(place, equality) for place, equality in backings.items()),
        *books.propose_totals(),
        *books.propose_share_price(),
        *_propose_map_backing(chain, unbalanced, calls),
        *_propose_constant_product(chain, _format_reserves(chain, tokens), calls),
        *[ROUND_TRIP] * only_trades,
    ]


def _observe_call(chain: AuditChain, node: SearchNode, step: StepInput) -> ObservedCall:
    result = chain.execute(step, node.state)
    payees = {user for user, amounts in result.gets.items() if max(amounts) > 0}
    return ObservedCall(
        step, node.state, result, payees <= {*chain.list_owners(node.state.main_utxo)}
    )


def _format_token_names(chain: AuditChain) -> dict[int, str]:
    """Return how an invariant names each of the pool's tokens, by its place in `Coin.holds`."""
    fields = [name for name, type_ in chain.types[0].items() if type_ is Token]
    return {index: format_field(chain, n) for index, n in enumerate(fields, 1)} | {-1: "grail.SATS"}


def _propose_map_backing(
    chain: AuditChain, tokens: Mapping[int, str], calls: Sequence[ObservedCall]
) -> Iterator[str]:
    """Propose that the app can pay out a map, if its sum often grew by what a call paid in.

    Only maps from one key to one `U64` or `U128` are considered.
    """
    for index, app_map in enumerate(chain.plain.maps):
        if (
            app_map.record
            or len(app_map.keys) > 1
            or list(app_map.of.values) not in ([Number], [Wide])
        ):
            continue
        sums = [
            [sum(n for [n] in s.maps[index].values()) for s in (c.before, c.after)] for c in calls
        ]
        grown = [(c, new - old) for c, (old, new) in zip(calls, sums, strict=True) if new > old]
        for place, token in tokens.items():
            if _is_often_true([c.growth(place) == n for c, n in grown if c.growth(place) > 0]):
                sweeps = _find_sweeps(calls, sums, place)
                template = PAID_FOR if sweeps else BACKED
                yield template.format(name=app_map.name, token=token, actions=_format_list(sweeps))
                break


def _find_sweeps(
    calls: Sequence[ObservedCall], sums: Sequence[Sequence[int]], place: int
) -> list[str]:
    """Return the actions that pay only owners, if one of them takes funds that a map still lists.

    A crowdfund pays its creator, and cannot clear the pledges: they are backed only until then.
    """
    public = {call.action for call in calls if not call.pays_only_owners}
    payouts = [
        (call, new)
        for call, (old, new) in zip(calls, sums, strict=True)
        if call.action not in public and call.growth(place) < 0 and new == old
    ]
    if all(total <= call.after.main_utxo.holds[place] for call, total in payouts):
        return []
    return sorted({call.action for call, _ in payouts})


def _format_list(actions: list[str]) -> str:
    return str(actions).replace("'", '"')


def _format_reserves(chain: AuditChain, tokens: Mapping[int, str]) -> dict[int, str]:
    """Return the code that reads each token's reserve in a state `p`, if an invariant can."""
    trades = find_declared_trades(chain.app)
    if trades is None or trades.reserves is None:
        return {place: f"p.holds({token})" for place, token in tokens.items()}
    names = [trades.reserves] if isinstance(trades.reserves, str) else trades.reserves
    reserves = []
    for name in names:
        member = getattr(chain.app, name, None)
        if callable(member) and "tx" in signature(member).parameters:
            return {}  # an invariant has no `tx`
        reserves.append(f"p.{name}()" if callable(member) else f"p.{name}")
    traded = [f"self.{trades.first}", f"self.{trades.second}"]
    if trades.first == trades.second:
        traded = [token for token in tokens.values() if token.startswith(f"self.{trades.first}[")]
    if len(reserves) == 1:
        reserves = [f"{reserves[0]}[{index}]" for index in range(len(traded))]
    by_token = dict(zip(traded, reserves, strict=False))
    return {place: by_token[token] for place, token in tokens.items() if token in by_token}


def _propose_constant_product(
    chain: AuditChain, reserves: Mapping[int, str], calls: Sequence[ObservedCall]
) -> Iterator[str]:
    """Two tokens fit if even the trades that double a reserve often keep their product."""
    for x, y in combinations(reserves, 2):
        trades = [call for call in calls if call.growth(x) * call.growth(y) < 0]
        changes = (
            [read_stated_reserves(chain, s) or s.main_utxo.holds for s in (call.before, call.after)]
            for call in trades
        )
        products = [
            (before[x] * before[y], after[x] * after[y])
            for before, after in changes
            if any(0 < 2 * before[index] < after[index] for index in (x, y))
            and min(after[x], after[y]) > 100  # else rounding decides
        ]
        if _is_often_true([10 * abs(new - old) < old for old, new in products]):
            actions = sorted({call.action for call in trades})
            yield PRODUCT.format(x=reserves[x], y=reserves[y], actions=_format_list(actions))
            return


def _is_often_true(cases: Sequence[bool]) -> bool:
    return 3 * sum(cases) > len(cases)
