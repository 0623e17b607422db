"""Our dataclasses behave as the standard library's do, field by field."""

from __future__ import annotations

import copy
import dataclasses
import inspect
import pickle
from dataclasses import FrozenInstanceError, asdict, field, fields, replace
from functools import cached_property
from typing import ClassVar, get_type_hints

import pytest

from grail.dataclasses import dataclass


def family(make):
    """One set of classes, made by either `dataclass`."""

    @make(frozen=True, slots=True)
    class Point:
        """A place."""

        x: int
        y: int = 2

    @make(frozen=True)
    class Wide:
        """One of each kind of field."""

        COUNT: ClassVar[int] = 3
        name: str
        secret: bytes = field(repr=False)
        many: dict[str, int] = field(default_factory=dict, compare=False)
        length: int = field(init=False)
        seen: list[int] = field(init=False, default_factory=list, hash=False)
        fixed: int = field(init=False, default=7)
        last: Point = field(default=Point(1), kw_only=True)

        def __post_init__(self):
            object.__setattr__(self, "length", len(self.name))

        @cached_property
        def loud(self):
            return self.name.upper()

    @make(frozen=True)
    class Below(Wide):
        """Another field after those of its parent."""

        more: int = 0

    @make(frozen=True, eq=False, repr=False)
    class Itself:
        """Equal to itself alone."""

        x: int

    @make(frozen=True)
    class Own:
        """Has methods of its own."""

        x: int

        def __repr__(self):
            return "own"

        def __eq__(self, other):
            return isinstance(other, Own)

    @make(frozen=True)
    class Nothing:
        """No fields."""

    return Point, Wide, Below, Itself, Own, Nothing


OURS, THEIRS = family(dataclass), family(dataclasses.dataclass)
BOTH = pytest.mark.parametrize("classes", [OURS, THEIRS], ids=["ours", "theirs"])


@dataclass(frozen=True, slots=True)
class Kept:
    """At the top of a module, where `pickle` finds it."""

    x: int
    y: tuple[int, ...] = ()


@pytest.mark.parametrize(("ours", "theirs"), list(zip(OURS, THEIRS, strict=True)))
def test_signature_and_hints(ours, theirs):
    assert str(inspect.signature(ours)) == str(inspect.signature(theirs))
    assert [f.name for f in fields(ours)] == [f.name for f in fields(theirs)]
    assert ours.__match_args__ == theirs.__match_args__
    assert ours.__init__.__annotations__ == theirs.__init__.__annotations__
    assert get_type_hints(Kept.__init__) == {"x": int, "y": tuple[int, ...], "return": type(None)}


@BOTH
def test_values(classes):
    point, wide, below, itself, own, nothing = classes
    assert repr(point(1)) == f"{point.__qualname__}(x=1, y=2)"
    assert point(1) == point(y=2, x=1) != point(1, 3)
    assert hash(point(1)) == hash(point(1, 2))
    assert point(1) != (1, 2)
    assert asdict(replace(point(1), y=5)) == {"x": 1, "y": 5}

    one, other = wide("ab", b"s", {"a": 1}), wide("ab", b"s")
    assert one == other
    assert hash(one) == hash(other)
    assert one.many is not other.many
    assert (one.length, one.fixed, one.seen, one.loud) == (2, 7, [], "AB")
    assert "b's'" not in repr(one)
    assert "last=" in repr(one)
    assert wide("ab", b"s", last=point(9)) != one
    assert below("ab", b"s", more=1) != below("ab", b"s")
    assert below("ab", b"s") != one

    assert itself(1) != itself(1)
    assert "x=1" not in repr(itself(1))
    assert repr(own(1)) == "own"
    assert own(1) == own(2)
    assert nothing() == nothing()
    assert hash(nothing()) == hash(nothing())


@BOTH
def test_nothing_can_be_assigned(classes):
    point, wide, *_ = classes
    for made in (point(1), wide("ab", b"s")):
        for name in (fields(made)[0].name, "strange"):
            with pytest.raises((FrozenInstanceError, TypeError)):
                setattr(made, name, 1)
            with pytest.raises((FrozenInstanceError, TypeError)):
                delattr(made, name)

    class Plain(wide):
        def __init__(self):
            super().__init__("ab", b"s")
            self.own = 1

    made = Plain()
    assert made.own == 1
    with pytest.raises(FrozenInstanceError):
        made.name = "other"


def test_copies_are_equal():
    for made in (Kept(1, (2,)), OURS[1]("ab", b"s")):
        assert copy.copy(made) == copy.deepcopy(made) == made
    assert pickle.loads(pickle.dumps(Kept(1, (2,)))) == Kept(1, (2,))


def test_either_kind_inherits_from_the_other():
    for above, make in ((OURS[0], dataclasses.dataclass), (THEIRS[0], dataclass)):

        @make(frozen=True)
        class Child(above):
            z: int = 3

        assert (Child(1).x, Child(1).z) == (1, 3)
        with pytest.raises(TypeError, match="frozen"):
            make(type("Loose", (above,), {"__annotations__": {}}))


def test_a_value_that_holds_itself_has_a_text():
    made = OURS[1]("ab", b"s")
    made.many["itself"] = made
    assert "..." in repr(made)


@pytest.mark.parametrize("make", [dataclass, dataclasses.dataclass], ids=["ours", "theirs"])
@pytest.mark.parametrize("slots", [False, True])
def test_a_class_that_is_not_frozen(make, slots):
    @make(slots=slots)
    class Counter:
        name: str
        count: int = field(default=0, compare=False)
        seen: list[int] = field(default_factory=list, repr=False)
        fixed: int = field(init=False, default=7)

    @make(slots=slots, eq=False, repr=False)
    class Itself:
        x: int

    one, other = Counter("a"), Counter("a", count=2)
    assert list(inspect.signature(Counter).parameters) == ["name", "count", "seen"]
    assert repr(other) == f"{Counter.__qualname__}(name='a', count=2, fixed=7)"
    assert one == other
    deep = copy.deepcopy(one)
    one.seen.append(1)
    assert one != other == deep
    one.name = "b"
    assert replace(one, count=1).name == "b"
    with pytest.raises(TypeError, match="unhashable"):
        hash(one)
    assert len({Itself(1), Itself(1)}) == 2
    assert "x=1" not in repr(Itself(1))
