"""A preview that empties a map's entry, after that entry has grown."""

import pytest

from grail.client.trade_limits import Quoted, Written
from grail.errors import LimitMissed


def test_equal_results_are_told_apart_by_their_changes():
    shown, current = (
        Quoted(1, {}, {}, {}, {"points[bob]": Written(0, change, is_own=True, is_update=True)})
        for change in (-500, -1_700)
    )
    with pytest.raises(LimitMissed, match="it wrote 0") as caught:  # the released message
        shown.check_all(current, "spend", 50)
    assert "-500" in caught.value.hint
    assert "-1,700" in caught.value.hint
