"""`compare(runs=)` gives one result with any number of workers."""

import subprocess
import sys

STUDY = """
import os, threading
from fractions import Fraction
import joblib, grail, settings
from grail import U64, Token

def charge(amount):
    return amount * FEE.numerator // FEE.denominator // settings.DISCOUNT.denominator

class Amm(grail.PooledApp):
    a: Token
    b: Token
    trades = grail.Trades("a", "b", "sell")

    def start(self, tx):
        tx.pay_in(self.a, 10**9)
        tx.pay_in(self.b, 10**9)

    @grail.action
    def sell(self, tx, token: Token, amount: U64):
        other = self.b if token == self.a else self.a
        net = amount - charge(amount)
        tx.pay_out(other, net * self.holds(other) // (self.holds(token) + net))
        tx.pay_in(token, amount)

def deploy():
    alice = grail.simulate().wallet("alice")
    return alice.deploy(Amm(a=alice.issue(10**15, "A").token, b=alice.issue(10**15, "B").token))

def uses_workers(pool, attachment=None):
    results, steps = [], []
    for workers in (1, 2):
        local = []
        with joblib.parallel_config(n_jobs=workers):
            hook = lambda *_: local.append(attachment)
            results.append(grail.compare([pool], grail.random_walk(2), runs=3, on_step=hook))
        steps.append(len(local))
    assert results[0] == results[1]
    return steps[1] < steps[0]

FEE = Fraction(3, 1_000)
pool = deploy()
assert uses_workers(pool)
assert not uses_workers(pool, threading.Lock())
FEE = Fraction(1, 100)
assert not uses_workers(pool)

pool = deploy()
assert uses_workers(pool)
settings.DISCOUNT = Fraction(1, 2)  # a worker imports the file's value
assert not uses_workers(deploy())

def charge(amount):
    return amount // 20

assert not uses_workers(pool)
"""


def test_workers_play_only_with_the_deployed_rules(tmp_path):
    (tmp_path / "study.py").write_text(STUDY)
    (tmp_path / "settings.py").write_text("import fractions\nDISCOUNT = fractions.Fraction(1)")
    process = subprocess.run(
        [sys.executable, "study.py"],
        cwd=tmp_path,
        capture_output=True,
        text=True,
        timeout=180,
        check=False,
    )
    assert process.returncode == 0, process.stderr
    assert "RulesWarning" not in process.stderr
