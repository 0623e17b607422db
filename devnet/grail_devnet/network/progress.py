"""The kinds of progress messages of a devnet's start. A plain string begins the next step."""

from __future__ import annotations

from grail.display.notebook import print_status_line
from grail.display.progress import Showing


class StepUpdate(str):
    """Says how far the present step has come."""

    __slots__ = ()


class Notice(str):
    """Says what the user must know after the start, so it must not vanish with a progress bar."""

    __slots__ = ()


def show_on_bar(bar: Showing, message: str) -> None:
    """Show a message on a progress bar. A notice is printed, even if the bar is hidden."""
    if isinstance(message, Notice):
        print_status_line(message)
    elif isinstance(message, StepUpdate):
        bar.show_wait(message)
    else:
        bar(message)
