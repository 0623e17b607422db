"""Random methods with `Private` parameters. Each is rejected, or an observer learns nothing.

`python tests/campaigns/private_methods.py FIRST COUNT` runs the methods with these seeds.

The observer shares no code with the compiler's analysis. It runs calls that differ only in their
private arguments, and compares their circuits and all values that a wallet puts into the outputs.
Two calls are compared if they reveal the same values. A hash counts as the expression that made it.
"""

import random
import re
import sys
import warnings
from collections import Counter
from contextlib import contextmanager
from itertools import combinations, count
from unittest import mock

import merged_methods
from merged_methods import COMMON, JOINED, LEAVES, Forms, Traced, class_of

from grail.contract.checks.sample_runs import REJECTED, run_as_python
from grail.contract.checks.samples import SampleGenerator
from grail.contract.datatypes.maps.journal import WORD_BITS
from grail.contract.execution.functions import revealing
from grail.contract.execution.plain.call import PlainCall
from grail.contract.language.private import PrivacyError
from grail.contract.pipeline.pooled_compiler import trace_trials
from grail.errors import InvalidInput

FIELDS = "\n    h: grail.Hash = 0\n    seen: grail.Set[grail.Hash] = grail.Set(capacity=15)"
PARAMETERS = ", n1: grail.Private[U64], n2: grail.Private[U64], flag: grail.Private[bool]"

KINDS = (
    Forms(),
    Forms(statements="tx.pay_out(self.t, N, to=tx.sender);xs.sort();tx.pay_in(grail.SATS, N)"),
    merged_methods.MAP,
    merged_methods.REMOVING,
    merged_methods.COINS,
    merged_methods.ANY_TOKEN,
)

# In a form, N is a number, C a condition, and H the hash of a private number.
PRIVATE_LEAVES = "n1;n2;hidden;(n1 + n2);(3 if flag else a)"
PRIVATE_TESTS = "flag;N < 4;N == b;N != 2;N & 1;H in self.seen;H == self.h"
PRIVATE_STATEMENTS = "hidden = N;hidden += N;flag = C;assert C or n1 < 6;if n2 == N: raise KeyError"
HASH_STATEMENTS = "self.h = H;self.seen.add(H);tx.emit('Hashed', h=H)"

MISTAKE_RATE = 0.12
"""How often a private value, or a private branch, gets to where only a public one may."""

STATES = 3
CALLS = 6


class MethodWriter:
    def __init__(self, seed):
        self.random = random.Random(seed)
        self.kind = KINDS[seed % len(KINDS)]
        self.tags = count(1)

    def write_class(self):
        kind = self.kind._replace(
            fields=self.kind.fields + FIELDS,
            parameters=self.kind.parameters + PARAMETERS,
            start="hidden = n1",
        )
        lines = [line for _ in range(3) for line in self.write_statement(2, is_private=False)]
        lines.append("tx.emit('End', total=U64((x + y + q + k + xs[0] + (1 if ok else 0)) % 97))")
        head = merged_methods.HEAD.format(**kind._asdict(), quotient="a // 3")
        return head + "".join(f"        {line}\n" for line in lines)

    def happens(self, probability):
        return self.random.random() < probability

    def choose_forms(self, part):
        own_forms = getattr(self.kind, part)
        return own_forms if own_forms and self.happens(0.5) else getattr(COMMON, part)

    def fill(self, forms, depth, is_private):
        writers = {"N": self.write_number, "C": self.write_test, "H": self.write_hash}
        form = self.random.choice(forms.split(";")).replace("return N", "return")
        return re.sub(r"\b[NCH]\b", lambda match: writers[match[0]](depth - 1, is_private), form)

    def write_hash(self, depth, _):
        return f"grail.hash({next(self.tags)}, {self.write_number(depth, True)})"

    def write_number(self, depth, is_private):
        if not is_private and self.happens(0.1):
            return f"grail.reveal({self.write_number(depth - 1, True)} % 2)"
        is_private |= self.happens(MISTAKE_RATE)
        if depth <= 0 or self.happens(0.6):
            return self.fill(PRIVATE_LEAVES if is_private else LEAVES, 0, is_private)
        return self.fill(self.choose_forms("numbers"), depth, is_private)

    def write_test(self, depth, is_private):
        if not is_private and self.happens(0.25):
            return f"grail.reveal(bool({self.write_test(depth - 1, True)}))"
        forms = PRIVATE_TESTS if is_private and self.happens(0.7) else self.choose_forms("tests")
        if depth > 1 and self.happens(0.4):
            forms += JOINED
        return self.fill(forms, depth, is_private)

    def write_statement(self, depth, is_private):
        """Yield its lines. `is_private` says whether a private condition decides that it runs."""
        if depth and self.happens(0.25 * depth):
            has_private_test = self.happens(0.5)
            heads = [f"if {self.write_test(2, has_private_test)}:"] + ["else:"] * self.happens(0.3)
            for head in heads:
                yield head
                for _ in range(self.random.randint(1, 2)):
                    lines = self.write_statement(depth - 1, is_private or has_private_test)
                    yield from (f"    {line}" for line in lines)
        elif self.happens(1 - 2 * MISTAKE_RATE if is_private else 0.25):
            yield self.fill(PRIVATE_STATEMENTS, 2, is_private=True)
        else:
            forms = HASH_STATEMENTS if self.happens(0.25) else self.choose_forms("statements")
            yield self.fill(forms, 2, is_private=False)


def write_class(seed):
    """Return the source of a class whose action `run` has three private parameters."""
    return MethodWriter(seed).write_class()


@contextmanager
def record_allowed_values():
    """Yield what a run in Python reveals, and a name for each hash and each of its two words."""
    revealed, hash_names = [], {}
    reveal, compute_hash = revealing._reveal_plain, PlainCall.hash

    def record_reveal(value):
        result = reveal(value)
        revealed.append(int(result))
        return result

    def record_hash(call, shape, parts):
        digest = compute_hash(call, shape, parts)
        for word in (digest.number, *divmod(digest.number, 1 << WORD_BITS)):
            hash_names[word] = f"hash {parts[0]}"
        return digest

    with (
        mock.patch.object(revealing, "_reveal_plain", record_reveal),
        mock.patch.object(PlainCall, "hash", record_hash),
    ):
        yield revealed, hash_names


def list_public_values(outcome):
    """Return the circuit of a call, and its outputs. The fields include its writes and events."""
    path = outcome.way
    values = [path.answers, outcome.minted]
    values += [outcome.evaluate_terms(terms) for coin in path.coins for terms in coin.fields]
    values += [outcome.evaluate_terms(payment.to) for payment in path.payments]
    for output in (*path.coins, *path.payments):
        values.append(outcome.evaluate_terms(output.sats))
        values += [outcome.evaluate_terms(terms) for _, terms in output.units]
        values += outcome.evaluate_chosen_amounts(output.units)
    return values


def observe_call(traced, sample):
    """Return what a call reveals and what it shows, or None if it is rejected."""
    with record_allowed_values() as (revealed, hash_names):
        try:
            in_python = run_as_python(traced.sampled, traced.run, sample).result
        except (ArithmeticError, LookupError):  # Python's own errors reject a call too
            return None
    if REJECTED in in_python:
        return None
    in_circuit, outcome = traced.ending(traced.sampled, sample)
    assert in_circuit == in_python, sample
    return revealed, [hash_names.get(value, value) for value in list_public_values(outcome)]


def iter_call_pairs(app, seed):
    """Yield the public values of two accepted calls that an observer must not tell apart."""
    traced = Traced(app, merged=True)
    samples = SampleGenerator(traced.sampled, traced.run)
    samples.draws.random.seed(seed)
    chance = random.Random(seed)
    states_left = STATES
    for _ in range(8 * STATES):
        sample = samples.call()
        keys = [key[0] for entries in sample.maps[:-1] for key in entries]
        numbers = [*range(8), sample.arguments["a"], sample.arguments["b"], *keys]
        choices = {(*chance.choices(numbers, k=2), chance.randrange(2)) for _ in range(CALLS)}
        calls = []
        for n1, n2, flag in sorted(choices):
            arguments = {**sample.arguments, "n1": n1, "n2": n2, "flag": flag}
            if call := observe_call(traced, sample._replace(arguments=arguments)):
                calls.append(call)
        for (revealed, shown), (other_revealed, other_shown) in combinations(calls, 2):
            if revealed == other_revealed:
                yield shown, other_shown
        states_left -= len(calls) > 1
        if not states_left:
            return


def check_method(seed, counts):
    source = write_class(seed)
    app = class_of(source)
    try:
        trace_trials(app)
    except PrivacyError:
        counts["rejected"] += 1
        # This shows that the observer notices leaks.
        counts["rejected, and seen to leak"] += any(a != b for a, b in iter_call_pairs(app, seed))
        return
    except InvalidInput:
        counts["invalid for another reason"] += 1
        return
    pairs = list(iter_call_pairs(app, seed))
    for shown, other_shown in pairs:
        assert shown == other_shown, f"the method of seed {seed} leaks:\n{source}"
    counts["accepted, and compared" if pairs else "accepted, without two such calls"] += 1
    counts["pairs of calls"] += len(pairs)


def run_campaign(seeds):
    """Return how many methods had each result. Raises `AssertionError` for an accepted leak."""
    counts = Counter()
    with warnings.catch_warnings(action="ignore"):
        for seed in seeds:
            try:
                check_method(seed, counts)
            except Exception as error:
                error.add_note(f"seed {seed}")
                raise
    return counts


if __name__ == "__main__":
    first, size = map(int, sys.argv[1:])
    print(dict(run_campaign(range(first, first + size))))
