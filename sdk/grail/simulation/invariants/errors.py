"""The error and the warning of a simulation that checks invariants."""

from __future__ import annotations

from collections.abc import Mapping


class InvariantBroken(AssertionError):
    """A simulated call, or the passing of blocks, would break an `@invariant`. Nothing changed.

    It is no `GrailError`, so a test that expects a rejection does not catch it.
    """

    app: str
    """The app's name in the simulation."""
    invariant: str
    """The name of the method."""
    file: str
    line: int
    """The line at which the invariant returned a false result, or raised an error."""
    values: Mapping[str, str]
    """The formatted operands of its last conditions, by their source text."""


class InvariantWarning(UserWarning):
    """A simulation cannot check an invariant, or it checks less than it seems to."""


class NotCheckable(Exception):
    """An invariant asks for something that only the audit can provide."""
