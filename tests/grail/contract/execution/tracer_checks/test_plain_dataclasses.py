"""A dataclass with only data needs no watched trace. Each mistake in another one is caught."""

from unittest.mock import patch

import pytest
from sample_apps.written_apps import write_app

from grail.contract.execution.tracer_checks import watched_code
from grail.contract.pipeline.pooled_compiler import trace_rules
from grail.errors import InvalidInput

IMPORTS = """
import operator, random
from dataclasses import InitVar, field
from grail import NOBODY
def is_yes(flag):
    return flag is True
"""
STEP = "@dataclass\nclass Step:\n flag: bool\n"
SLOTS = STEP.replace("dataclass", "dataclass(slots=True)")
TEST = "return self.flag is True"

PLAIN = [
    STEP,
    STEP + " 'A docstring.'\n size: U64 = U64(0)\n owner: Owner = NOBODY",
    STEP + " sizes: list = field(default_factory=list)\n LIMITS: ClassVar = {1: (2, 3)}",
    SLOTS + " size: U64 = 0",
    STEP.replace("dataclass", "dataclass(frozen=True, slots=True, order=True)"),
    "@dataclass\nclass Base:\n flag: bool\n@dataclass\nclass Step(Base):\n size: U64 = 0",
    "@dataclass\nclass Fee:\n bps: U64 = 3\n" + STEP + " fee: Fee = field(default_factory=Fee)",
    "@dataclass(frozen=True)\nclass Fee:\n bps: U64\n" + STEP + " fee: Fee = Fee(3)",
]

MISTAKES = {
    "post_init": (STEP + " def __post_init__(self): self.flag = self.flag is True", "step.flag"),
    "bool": (STEP + f" def __bool__(self): {TEST}", "step"),
    "eq": (STEP + f" def __eq__(self, other): {TEST}", "step == 1"),
    "getattr": (STEP + f" def __getattr__(self, name): {TEST}", "step.other"),
    "method": (STEP + " def ok(self): return isinstance(self.flag, bool)", "step.ok()"),
    "property": (STEP + f" @property\n def ok(self): {TEST}", "step.ok"),
    "cached": (STEP + f" @functools.cached_property\n def ok(self): {TEST}", "step.ok"),
    "factory": (
        STEP + " luck: U64 = field(default_factory=lambda: random.getrandbits(60))",
        "n > step.luck",
    ),
    "default": (STEP + " test: object = is_yes", "step.test(step.flag)"),
    "slot's default": (SLOTS + " test: object = is_yes", "step.test(step.flag)"),
    "built-in default": (SLOTS + " test: object = operator.is_", "step.test(step.flag, True)"),
    "class variable": (STEP + " TESTS: ClassVar = {1: [is_yes]}", "step.TESTS[1][0](step.flag)"),
    "base": (
        f"class Base:\n def __bool__(self): {TEST}\n" + STEP.replace("Step", "Step(Base)"),
        "step",
    ),
    "metaclass": (
        "class Meta(type):\n def __call__(cls, flag): return flag is True\n"
        + STEP.replace("Step", "Step(metaclass=Meta)"),
        "step",
    ),
    "descriptor": (
        "class Yes:\n def __get__(self, step, owner): return step and step.flag is True\n"
        + STEP
        + " ok = Yes()",
        "step.ok",
    ),
    "instance": (
        "@dataclass\nclass Rules:\n test: object\nRULES = Rules(operator.is_)\n" + STEP,
        "RULES.test(step.flag, True)",
    ),
}


def write(above, test="step.flag"):
    body = f"step = Step(n > 5)\nif {test}:\n    self.total += 1\nself.total += n"
    return write_app(body, IMPORTS + above)[0]


@pytest.mark.parametrize("above", PLAIN)
def test_a_plain_dataclass_is_not_watched(above):
    with patch.object(watched_code, "_collect_findings", side_effect=AssertionError):
        trace_rules(write(above))


@pytest.mark.parametrize("name", MISTAKES)
def test_only_the_watched_trace_catches_this_mistake_and_it_still_runs(name):
    app = write(*MISTAKES[name])
    with pytest.raises(InvalidInput):
        trace_rules(app)
    with patch.object(watched_code, "_is_covered_by_syntax_check", return_value=True):
        trace_rules(app)


def test_data_that_contains_itself_is_not_plain():
    app = write(STEP + " ITEMS: ClassVar = []\nStep.ITEMS.append(Step.ITEMS)")
    assert not watched_code.is_plain_dataclass(app.put.__globals__["Step"])
