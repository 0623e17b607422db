"""Tables at the app's numbers, and bools as numbers. Python's own ints are the judge."""

import random

import pytest
from reference_models.two_meanings import app_of
from reference_models.unique_apps import choices

import grail
from grail.errors import InvalidInput, Unsatisfied

TABLES = "T, D, W = (5, 0, 2), {-1: 7, 0: 1, 2: 2}, {'a': 3, 'b': 4}"
FORMS = (
    "T[a]",
    "T[c] - 6",
    "D[c] + T[a // 2]",
    "D.get(a, -1) + (c in D)",
    "W[word] * b",
    "{(0, 1): 3, (1, 1): 9}.get((a, b), 0)",
    "[a, b][a < b] + range(3, 30, 3)[b]",
    "((1, 2), (3, 4))[a][b]",
    "(a > b) - (a < b)",
    "2 * flag - 1",
    "a * flag + b * (not flag) + int(a in (1, 2)) * b",
    "-(a == 1) + 6 // (b > 0)",
    "sum(x == y for x, y in zip((a, b, c), T) if x != 1)",
)


@pytest.fixture(scope="module")
def wallets():
    with grail.local(1, 1, automine=True, proofs=False) as net:
        yield grail.simulate().wallet("alice"), net.wallet("alice")


def app_with(*forms):
    return app_of(
        "".join(
            f"    @action\n    def run{n}(self, tx, a: U64, b: U64, c: I64, flag: bool, word: str):\n"
            f"        {TABLES}\n        tx.emit('Given', a=a, b=b, c=c, flag=flag, word=word)\n"
            f"        tx.emit('Result', n=I64({form}))\n"
            for n, form in enumerate(forms)
        )
    )


def check(forms, wallets):
    app, chance, accepted = app_with(*forms), random.Random(0), 0
    assert choices(app) == []
    for wallet in wallets:
        deployed = wallet.deploy(app())
        for n, form in [*enumerate(forms)] * 8:
            given = {"a": chance.randrange(4), "b": chance.randrange(3), "c": chance.randint(-4, 3)}
            given |= {"flag": chance.random() < 0.5, "word": chance.choice("aabc")}
            call = getattr(deployed, f"run{n}")(**given)
            try:
                exec(f"{TABLES}; result = {form}", names := {**given})
            except (LookupError, ZeroDivisionError):
                with pytest.raises(Unsatisfied):
                    wallet.use(call)
            else:
                assert wallet.use(call).events[1].n == names["result"], (form, given)
                accepted += 1
    assert accepted > 4 * len(forms)


def test_each_form_gives_what_python_gives(wallets):
    check(FORMS, wallets)


def test_random_expressions_give_what_python_gives(wallets):
    forms = "T[N];T[N % 3];D.get(N, N);(N + (N < N));(N * flag);(N if N > 1 else N);int(N == N)"
    chance = random.Random(1)

    def number(depth):
        first, *rest = chance.choice(forms.split(";") if depth else "abc").split("N")
        return first + "".join(number(depth - 1) + each for each in rest)

    check([number(2) for _ in range(16)], wallets)


@pytest.mark.parametrize("form", ["(not flag) * a", "sum(T[::a])", "range(1_025)[a]", "T[word]"])
def test_what_would_differ_from_python_is_refused_with_its_line(form, wallets):
    with pytest.raises(InvalidInput, match=r"\.py:6: "):
        wallets[1].deploy(app_with(form)())


def test_an_index_leaves_a_quotient_to_be_rounded_up(wallets):
    head = "    n: U64 = 0\n    @action\n    def run(self, tx, a: U64):\n        q = a // 2\n"
    index, pay = "        self.n = (4, 5, 6)[q]\n", "        tx.pay_in(SATS, q)\n"
    for wallet in wallets:
        app = wallet.deploy(app_of(head + index + pay)())
        assert (wallet.use(app.run(3)).gets, app.state.n) == ({"sats": -2}, 5)
    with pytest.raises(InvalidInput, match=r"\.py:7: "):
        wallet.deploy(app_of(head + pay + index)())
