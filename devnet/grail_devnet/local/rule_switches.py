"""The signing rules of a network in this process. `net.without()` switches some of them off.

To save time, the enclaves share the result of the most expensive check, that of the spell (a
transaction's data on tokens and apps). In a real network, each operator makes this check on its own
machine. An enclave uses another enclave's result only if both have the same data to check. Refusals
are never shared, and an enclave with other rules shares no results.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from grail.errors import InvalidInput
from grail.protocol.charms.spell import vks
from grail.runtime.lru import Bounded
from grail.user_input.name_checks import suggest_nearest_name
from grail_enclave.rules.case import RequestCase
from grail_enclave.rules.rule import RequestRule
from grail_enclave.rules.rule_results import Charmed, Spent, Witnessed
from grail_enclave.rules.signing_rules import RULES, SPELL_RULES, spell_correct

CACHE_SIZE = 64
"""Maximum number of requests whose results are kept. The oldest ones are dropped first."""


def _add_shared_cache(rule: RequestRule) -> RequestRule:
    """Return the rule that checks the spell, with a cache that the network's enclaves share.

    The result depends on the transaction, its inputs' tokens and states, and the operators.
    """
    cache: Bounded[bytes, tuple[object, object]] = Bounded(CACHE_SIZE)

    def check_with_cache(case: RequestCase) -> object:
        tx = case.got(Witnessed).tx
        bundles = case.got(Spent).bundles
        trusted = case.trusted
        if not all(vk in bundles for vk in vks([tx])):
            return rule.check(case)
        context = (case.got(Charmed), trusted.record, trusted.agreed, trusted.configuration)
        raw = tx.serialize()
        entry = cache.get(raw)
        if entry is not None and entry[0] == context:
            return entry[1]
        result = rule.check(case)
        cache.put(raw, (context, result))
        return result

    return replace(rule, check=check_with_cache)


def build_shared_rules(disabled: Collection[str] = ()) -> tuple[RequestRule, ...]:
    """Return the rules for one network's enclaves, without those named in `disabled`.

    Raises `InvalidInput` for a rule that cannot be switched off.
    """
    for name in disabled:
        if name not in SWITCHABLE_RULES:
            raise InvalidInput(
                f"rule: got {name!r:.60}, expected one of {', '.join(SWITCHABLE_RULES)}",
                hint=suggest_nearest_name(name, SWITCHABLE_RULES),
            )
    enabled_rules = tuple(rule for rule in SPELL_RULES if rule.name not in disabled)
    return tuple(
        _add_shared_cache(spell_correct(enabled_rules)) if rule.applies else rule for rule in RULES
    )


SWITCHABLE_RULES = tuple(dict.fromkeys(rule.name for rule in SPELL_RULES))
"""The rules that can be switched off: those that check a spell. The other rules must run, because
they compute values that later rules need."""
