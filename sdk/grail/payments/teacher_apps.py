"""What `grail devnet share` tells students about the teacher's apps. It is data, never code."""

from __future__ import annotations

from dataclasses import dataclass, field

from msgspec import Struct


class SharedPrice(Struct, frozen=True):
    """A standing price, signed at the teacher's newest block. `parts` is the signed price."""

    base: str
    quote: str
    value: int
    token: int
    key: int
    names_token: bool
    parts: dict[str, int]


@dataclass(frozen=True)
class TeacherApps:
    """The teacher's answer. Each key is in hexadecimal.

    - `declarations`: the `AmountOf` and `PriceOf` of each class, by its vk.
    - `prices`: the prices by contract, all signed for the block at `height`.
    - `problems`: why an app's prices are unknown, by contract. The empty key stands for all apps.
    """

    declarations: dict[str, dict[str, str | None]] = field(default_factory=dict)
    height: int = 0
    prices: dict[str, list[SharedPrice]] = field(default_factory=dict)
    problems: dict[str, str] = field(default_factory=dict)
