"""A record prints its enums as an author writes them."""

from enum import Flag, IntEnum

import pytest

from grail.contract.abi.record import Record

Stage = IntEnum("Stage", ["NEW", "OPEN"])
Role = Flag("Role", ["ADMIN", "MINTER"])


@pytest.mark.parametrize(
    ("value", "text"),
    [
        (Stage.OPEN, "Stage.OPEN"),
        (Role.ADMIN | Role.MINTER, "Role.ADMIN | Role.MINTER"),
        (Role(0), "Role(0)"),
        ((1, (Stage.NEW,), None), "(1, (Stage.NEW,), None)"),
        (Record.of({"stage": Stage.NEW}, name="Task"), "Task(stage=Stage.NEW)"),
        ("OPEN", "'OPEN'"),
    ],
)
def test_a_field_prints_as_an_expression(value, text):
    assert repr(Record.of({"field": value}, name="Job")) == f"Job(field={text})"
