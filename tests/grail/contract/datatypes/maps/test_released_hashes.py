"""Objects that release 0.10.0 hashed as one value keep their hashes, even if they are records."""

from dataclasses import dataclass
from types import SimpleNamespace
from typing import NamedTuple

import pytest

import grail


@dataclass
class Payee:
    script: bytes
    label: str = ""


class Output(NamedTuple):
    script: bytes


@dataclass
class Address:
    raw: bytes

    @property
    def script(self):
        return self.raw


@dataclass
class Lock:
    script: "grail.Bytes32"
    amount: grail.U64


@pytest.mark.parametrize("size", [22, 32, 34])
@pytest.mark.parametrize("owner_class", [Payee, Output, Address])
def test_a_record_with_a_script_is_hashed_as_its_owner(owner_class, size):
    script = bytes(range(size))
    assert grail.hash(owner_class(script)) == grail.hash(SimpleNamespace(script=script))


def test_a_script_that_is_a_bytes32_is_hashed_with_the_other_fields():
    assert grail.hash(Lock(bytes(32), 5)) == grail.hash((bytes(32), 5))


@pytest.mark.parametrize("value", [5, "five"])
def test_a_dataclass_that_extends_a_single_value_is_hashed_as_that_value(value):
    @dataclass(init=False)
    class Tagged(type(value)):
        """A number or a string."""

    assert grail.hash(Tagged(value)) == grail.hash(value)
