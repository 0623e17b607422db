"""The known wires of a circuit, and the rules that need only a row and its neighbours."""

from collections import defaultdict
from itertools import product

from uniqueness.points import Point, spelled
from uniqueness.r1cs import ONE, P, minus, plus

CURVE_FACTORS = {168700, 168696, P - 168700, P - 168696}
"""Baby Jubjub's a and d, with either sign."""

LONG_SUM = 128
"""A sum of more terms gets a wire of its own, which may come before one of its terms is solved."""


def is_bit_row(a, b, c):
    """Whether a row is w * (w - 1) = 0."""
    return not c and [*a.values()] == [1] and 0 not in a and b == a | {0: P - 1}


class Deduction:
    """A circuit's rows, with what is known of their wires.

    - `bits`: wires that are 0 or 1. Their rows are not in `rows`.
    - `ranges`: by a row's number, the bits that spell its sum c.
    - `definitions`: by a wire, the row that computes it from earlier wires.
    - `guards`: by a wire, a sum. The wire is 0 unless that sum is 1.
    - `unread`: wires that the prover may choose, since nothing depends on them.
    """

    def __init__(self, circuit, given, claimed):
        self.hashes, self.claimed = circuit.hashes, {*claimed, *circuit.hashes}
        self.known, self.bits, self.unread, self.zero_tests = {0, *given}, set(), set(), set()
        self.rows, self.uses = [], defaultdict(list)
        self.ranges, self.definitions, self.guards = {}, {}, {}
        self._open_counts, self._queue, self._hashes_with = [], [], defaultdict(list)
        for row in circuit.rows:
            if is_bit_row(*row):
                self.bits.update(row[0])
            else:
                self._classify(*row)
                self._add(*row)
        self._own_rows = len(self.rows)
        for output, inputs in self.hashes.items():
            for wire in {output}.union(*inputs):
                self._hashes_with[wire].append(output)
        self.learn(output for output, inputs in self.hashes.items() if not self.open(*inputs))

    def _classify(self, a, b, c):
        new = {w for w in (*a, *b, *c) if w not in self.uses and w not in self.known}
        computed = new - self.claimed
        if len(computed) == 1 and not any(min(computed) in each for each in (a, b, self.bits)):
            self.definitions[min(computed)] = a, b, c
        if b == ONE and len(a) > LONG_SUM and len(new) > 1 and self.bits.isdisjoint(computed):
            self.claimed |= computed
        has_new_bits = b == ONE and a and a.keys() <= computed & self.bits
        if has_new_bits and all(a[w] == 1 << n for n, w in enumerate(sorted(a))):
            self.ranges[len(self.rows)] = sorted(a)
        if not c and len(b) == 1 and min(b) in new:
            self.guards[min(b)] = minus(ONE, a)

    def _add(self, a, b, c):
        at, wires = len(self.rows), {*a, *b, *c}
        self.rows.append((a, b, c))
        for wire in wires:
            self.uses[wire].append(at)
        self._open_counts.append(len(wires - self.known))
        self._queue.append(at)

    def open(self, *sums):
        """Return the wires of these sums that are not known."""
        return {wire for each in sums for wire in each if wire not in self.known}

    def following(self, at, count):
        """Split the rows from `at` on into equations and ranges. A range is a sum and its bits."""
        span = range(max(at, 0), min(at + count, self._own_rows))
        ranges = [(self.rows[n][2], self.ranges[n]) for n in span if n in self.ranges]
        return [self.rows[n] for n in span if n not in self.ranges], ranges

    def learn(self, wires):
        """Add known wires. A hash and its inputs determine each other."""
        waiting = [*wires]
        while waiting:
            if (wire := waiting.pop()) in self.known:
                continue
            self.known.add(wire)
            for at in self.uses.get(wire, ()):
                self._open_counts[at] -= 1
                if self._open_counts[at] in (1, 2, len(self.ranges.get(at, ()))):
                    self._queue.append(at)
            for output in self._hashes_with.get(wire, ()):
                if not self.open(*self.hashes[output]):
                    waiting.append(output)
                elif output == wire:
                    for each in self.hashes[output]:
                        self.learn_sum(each)

    def learn_sum(self, total):
        """Add a row for a known sum. It lacks the sum's value, so `following` never gives it."""
        if self.open(total):
            self._add(total, ONE, {})

    def propagate(self):
        """Apply the rules of single rows until none applies."""
        while self._queue:
            at = self._queue.pop()
            if not (count := self._open_counts[at]):
                continue
            if (bits := self.ranges.get(at)) and not self.open(self.rows[at][2]):
                if 1 << len(bits) < P or self._is_below_p(at, bits):
                    self.learn(bits)
            elif count == 1 and self._has_one_solution(at):
                self.learn(self.open(*self.rows[at]))
            elif count == 2:
                self._solve_zero_test(at)

    def _has_one_solution(self, at):
        a, b, c = self.rows[at]
        [wire] = self.open(a, b, c)
        if wire in a and wire in b:  # a hash, of which all but the highest bit is known
            return wire in self.hashes and not c and a[wire] == 1 and minus(a, b) == {0: 1 << 253}
        if wire not in self.claimed and self.uses[wire][0] != at:
            return False  # a `require` that fixes a free wire would hide the hole
        if wire in c:
            return wire not in a and wire not in b
        factor = b if wire in a else a
        return c.keys() == {0} or self._is_never_zero(factor) or self._adds_points(at, factor)

    def _is_never_zero(self, total):
        wires = total.keys() - {0}
        if len(wires) > 3 or not wires <= self.bits:
            return False
        choices = product(*((0, total[wire]) for wire in wires))
        return all((total.get(0, 0) + sum(terms)) % P for terms in choices)

    def _adds_points(self, at, divisor):
        """The two coordinates of a sum of points have the divisors 1 + d * t and 1 - d * t."""
        return not CURVE_FACTORS.isdisjoint(divisor.values()) and any(
            plus(divisor, other) == {0: 2} for other, _, _ in self.following(at - 1, 3)[0]
        )

    def _solve_zero_test(self, at):
        """x * v = 1 - y and x * y = 0 determine y. For x = 0, v is free."""
        x, v, c = self.rows[at]
        if self.open(x) or len(v) != 1 or self.uses[min(v)] != [at] or min(v) in self.claimed:
            return
        if len(y := minus(ONE, c)) == 1 and self.following(at + 1, 1)[0] == [(x, y, {})]:
            self.unread.update(v)
            self.zero_tests.update(wire for wire in y if y[wire] == 1)
            self.learn(y)

    def _is_below_p(self, at, bits):
        """254 bits are unique if their two halves are compared with those of P - 1."""
        (rows, ranges), value = self.following(at + 1, 6), Point(self, bits[0])
        top, bottom = divmod(P - 1, 1 << 127)
        high_gap, low_gap = (top - spelled(bits[127:])) % P, bottom - spelled(bits[:127])
        small = {value(total) for total, its_bits in ranges if len(its_bits) < 250}
        ones_at_top = (1 - value(c) for a, _, c in rows if value(a) == high_gap)
        return (
            len(bits) == 254
            and high_gap in small
            and any(one * low_gap % P in small for one in ones_at_top)
        )
