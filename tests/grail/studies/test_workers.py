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
assert uses_workers(pool)

pool = deploy()
assert uses_workers(pool)
settings.DISCOUNT = Fraction(1, 2)  # the file has another value
assert not uses_workers(pool)
assert uses_workers(deploy())
settings.DISCOUNT = Fraction(1)

def charge(amount):
    return amount // 20

assert uses_workers(pool)
"""

EDITS = """
import importlib, pathlib
import joblib, grail, policy

alice = grail.simulate().wallet("alice")
a, b = (alice.issue(10**12, name).token for name in "AB")
pool = alice.deploy(grail.Pool(asset_a=a, asset_b=b, fee=30), a=10**10, b=10**10)

def compare(hook):
    results = []
    for workers in (2, 1):
        with joblib.parallel_config(n_jobs=workers):
            results.append(grail.compare([pool], grail.random_walk(2), runs=3, on_step=hook))
    assert results[0] == results[1]
    return results[0]

def edit(name, old, new):
    file = pathlib.Path(name)
    file.write_text(file.read_text().replace(old, new))

first = compare(policy.set_fee)
edit("policy.py", "FEE = 5", "FEE = 900")
assert compare(policy.set_fee) == first, "saved, but not reloaded"
importlib.reload(policy)
assert compare(policy.set_fee) != first
policy.FEE = 5
assert compare(policy.set_fee) == first

assert compare(policy.import_fee) == first
edit("late.py", "5", "900")
importlib.reload(importlib.import_module("late"))
assert compare(policy.import_fee) != first
"""

POLICY = """
FEE = 5

def set_fee(sim, app, price):
    sim.set(app, fee=FEE)

def import_fee(sim, app, price):
    import late
    sim.set(app, fee=late.FEE)
"""


def run_script(folder, script, **modules):
    for name, source in {"study": script, **modules}.items():
        (folder / f"{name}.py").write_text(source)
    process = subprocess.run(
        [sys.executable, "study.py"],
        cwd=folder,
        capture_output=True,
        text=True,
        timeout=180,
        check=False,
    )
    assert process.returncode == 0, process.stderr
    return process.stderr


def test_workers_play_only_with_the_deployed_rules(tmp_path):
    settings = "import fractions\nDISCOUNT = fractions.Fraction(1)"
    assert "RulesWarning" not in run_script(tmp_path, STUDY, settings=settings)


def test_workers_run_the_code_that_this_process_has_now(tmp_path):
    assert "in this process" not in run_script(tmp_path, EDITS, policy=POLICY, late="FEE = 5")
