"""Splits a devnet's operators into groups whose hosts cannot reach each other."""

from __future__ import annotations

import json
from collections.abc import Iterable

from grail.errors import InvalidInput
from grail.storage.network_file import NetworkFile
from grail.storage.private_files import write_private
from grail_devnet.network.state import StateFolder


def partition_operators(file: NetworkFile, groups: Iterable[Iterable[str]]) -> None:
    """Tell each host which hosts it cannot reach. Operators without a group form one more."""
    named_groups = [set(group) for group in groups]
    for name in sorted(set().union(*named_groups)):
        file.get_operator(name)
    if len(set().union(*named_groups)) < sum(map(len, named_groups)):
        raise InvalidInput("an operator is in two groups", hint="list each operator at most once")
    urls = {operator.name: operator.url for operator in file.operators}
    default_group = set(urls) - set().union(*named_groups)
    for group in (*named_groups, default_group):
        blocked_urls = sorted(url for name, url in urls.items() if name not in group)
        for name in group:
            write_private(StateFolder(file.folder).cut(name), json.dumps(blocked_urls).encode())


def list_groups(file: NetworkFile) -> list[frozenset[str]]:
    """Return the names of the operators in each group. Without a partition, there is one group."""
    groups = set()
    for operator in file.operators:
        try:
            blocked_urls = json.loads(StateFolder(file.folder).cut(operator.name).read_bytes())
        except FileNotFoundError:
            continue  # no partition, or the operator joined later and belongs to every group
        groups.add(frozenset(peer.name for peer in file.operators if peer.url not in blocked_urls))
    return [*groups] or [frozenset(operator.name for operator in file.operators)]
