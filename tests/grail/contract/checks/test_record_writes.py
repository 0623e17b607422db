"""A write that a stored dataclass would lose gets a warning at its line."""

import runpy
import warnings

import pytest

import grail
from grail.contract.pipeline.pooled_compiler import describe

SOURCE = """
from dataclasses import dataclass, replace
from grail import U64, PooledApp, action

put = object.__setattr__

@dataclass
class Loan:
    debt: U64 = 0

    def __post_init__(self):
        object.__setattr__(self, "debt", self.debt)

    def grow(self, n):
        {}

class Credit(PooledApp):
    loan: Loan = Loan()

    @action
    def borrow(self, tx, n: U64):
        assert n > 0
        self.loan.grow(n)
"""
LINE = SOURCE.splitlines().index("        {}") + 1


def deploy(app):
    grail.simulate().wallet("alice").deploy(app)


def list_warned_lines(statement, folder, check=deploy):
    file = folder / "credit.py"
    file.write_text(SOURCE.format(statement))
    with warnings.catch_warnings(record=True, action="always") as caught:
        check(runpy.run_path(str(file))["Credit"])
    return [each.lineno for each in caught]


@pytest.mark.parametrize(
    "statement",
    [
        "object.__setattr__(self, 'debt', n)",
        "super().__setattr__('debt', n)",
        "put(self, 'debt', n)",
        "vars(self).update(debt=n)",
        "parts = self.__dict__; parts['debt'] = n",
    ],
)
def test_a_simulated_deploy_warns_of_a_lost_write(statement, tmp_path):
    assert list_warned_lines(statement, tmp_path) == [LINE]


def test_the_compiler_warns_of_a_lost_write(tmp_path):
    assert list_warned_lines("put(self, 'debt', n)", tmp_path, describe) == [LINE]


@pytest.mark.parametrize(
    "statement",
    ["self.debt = n", "new = replace(self); put(new, 'debt', n); self.debt = new.debt"],
)
def test_an_assignment_and_a_write_to_a_copy_get_no_warning(statement, tmp_path):
    assert list_warned_lines(statement, tmp_path) == []
