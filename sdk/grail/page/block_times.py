"""Says how long a number of blocks takes."""

from __future__ import annotations

MINUTES_PER_BLOCK = 10


def describe_duration(blocks: int) -> str:
    """The rounded time of these blocks on Bitcoin. A devnet has its own pace."""
    minutes = blocks * MINUTES_PER_BLOCK
    if minutes < 120:
        count, unit = minutes, "minute"
    elif minutes < 24 * 60:
        count, unit = round(minutes / 60), "hour"
    else:
        count, unit = round(minutes / (24 * 60)), "day"
    return f"{count:,} {unit}{'s' * (count != 1)}"
