"""The order in which a class defines its attributes, which numbers an app's actions and coins.

cloudpickle sorts the attributes of a notebook's class by name, so a pickle also stores this order.
"""

from __future__ import annotations

import ast
from collections.abc import Iterable, Iterator, Mapping, Sequence

Order = Mapping[str, Sequence[str]]
"""The names of attributes, by the name of their class."""


def sort_attributes(cls: type, orders: Iterable[Order]) -> Mapping[str, object]:
    """Return a class's own attributes in the first order that has the class. New ones come last."""
    attributes = vars(cls)
    for order in orders:
        if names := order.get(cls.__name__):
            return {name: attributes[name] for name in (*names, *attributes) if name in attributes}
    return attributes


def read_order(modules: Iterable[ast.Module]) -> Order:
    """Return the order of the classes in these syntax trees."""
    nodes = (node for module in modules for node in ast.walk(module))
    return {node.name: list(_list_names(node)) for node in nodes if isinstance(node, ast.ClassDef)}


def _list_names(parent: ast.AST) -> Iterator[str]:
    for node in ast.iter_child_nodes(parent):
        if isinstance(node, ast.ClassDef | ast.FunctionDef):
            yield node.name
        elif isinstance(node, ast.Name) and isinstance(node.ctx, ast.Store):
            yield node.id
        else:
            yield from _list_names(node)
