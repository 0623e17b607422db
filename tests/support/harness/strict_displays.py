"""Lets a bug in a display fail its test. A user would only see a notice."""

import pytest

from grail.errors import GrailError
from grail.markup import card

BUGS = (AssertionError, AttributeError, LookupError, NameError, TypeError, ValueError)


@pytest.fixture(autouse=True, scope="session")
def strict_displays():
    """A test of the notice itself raises another error, such as `RuntimeError`."""
    describe_failure = card.describe_failure

    def raise_bugs(error):
        if isinstance(error, BUGS) and not isinstance(error, GrailError):
            raise error
        return describe_failure(error)

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(card, "describe_failure", raise_bugs)
        yield
