"""Reads notes, and the names of files with a deploy's lists, from the shell."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from grail.commands.app_arguments import file_of, is_file, read
from grail.errors import InvalidInput

if TYPE_CHECKING:
    from grail.client.deployed_app import DeployedApp
    from grail.connection.connection import Connection
    from grail.contract.description import Description, Method
    from grail.contract.maps.journal import MapShape


def read_with_notes(
    net: Connection,
    app: DeployedApp,
    method: Method,
    words: Sequence[str],
    kept: re.Pattern[str] | None = None,
) -> tuple[list[object], dict[str, object]]:
    """As `read`. A parameter of type `Note` takes WALLET:NUMBER, such as `alice:0`."""

    def noted(name: str, given: object) -> object:
        if name not in method.types or method.types[name].kind != "note" or isinstance(given, dict):
            return given
        found = re.fullmatch(r"(.+):(\d{1,10})", str(given))
        if found is None:
            raise InvalidInput(
                f"{method.name}: {name}: expected a wallet and the number of its note",
                hint='write alice:0; or @FILE for JSON such as {"secret": 123}',
            )
        return net.existing(found[1]).note(app, int(found[2]))

    values, keywords = read(method, words, kept)
    names = [*method.parameters, *[""] * len(values)]
    return [*map(noted, names, values)], {key: noted(key, each) for key, each in keywords.items()}


def _file(shape: MapShape, text: str) -> Path:
    """The file that `@FILE` names for a map or a set. Raises `InvalidInput` for another text."""
    if not text.startswith("@"):
        raise InvalidInput(f"{shape.name}: expected @FILE, with entries as JSON or CSV")
    return file_of(text)


def with_files(description: Description, named: Mapping[str, object]) -> dict[str, object]:
    """The arguments of a deploy, with a path for each map, set or list that is given as `@FILE`."""
    from grail.client.list_arguments import find_deploy_lists

    found = dict(named)
    for shape in description.maps:
        if shape.name in named:
            found[shape.name] = _file(shape, str(named[shape.name]))
    for name in find_deploy_lists(description).keys() & named.keys():
        if is_file(text := str(named[name])):
            found[name] = file_of(text)
    return found
