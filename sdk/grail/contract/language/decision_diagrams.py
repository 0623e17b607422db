"""Binary decision diagrams (BDDs): boolean formulas in a form in which equal ones are identical."""

from __future__ import annotations

from typing import NamedTuple

from grail.contract.language.over_limit import OverLimit

Formula = int
"""The index of a formula's root node."""

FALSE: Formula = 0
TRUE: Formula = 1

MAX_STEPS = 500_000
"""A diagram can grow exponentially. Its work is counted, so every machine has the same limit."""


class TooComplex(OverLimit):
    """The formulas of one run take more than `MAX_STEPS`."""


class _DiagramNode(NamedTuple):
    variable: int
    if_true: Formula
    if_false: Formula


class DecisionDiagram:
    """Builds formulas. The newest variable is at the root, so adding a condition is cheap."""

    def __init__(self) -> None:
        self._nodes = [_DiagramNode(0, FALSE, FALSE), _DiagramNode(0, TRUE, TRUE)]
        self._formulas: dict[_DiagramNode, Formula] = {}
        self._selections: dict[tuple[Formula, Formula, Formula], Formula] = {}
        self._variable_count = 0

    def add_variable(self) -> Formula:
        """Return a variable that is independent of all others."""
        self._variable_count += 1
        return self._intern_node(_DiagramNode(self._variable_count, TRUE, FALSE))

    def and_(self, left: Formula, right: Formula) -> Formula:
        """`left and right`."""
        return self.select(left, right, FALSE)

    def or_(self, left: Formula, right: Formula) -> Formula:
        """`left or right`."""
        return self.select(left, TRUE, right)

    def not_(self, formula: Formula) -> Formula:
        """`not formula`."""
        return self.select(formula, FALSE, TRUE)

    def select(self, test: Formula, if_true: Formula, if_false: Formula) -> Formula:
        """`if_true if test else if_false`. Raises `TooComplex`."""
        if test == TRUE or if_true == if_false:
            return if_true
        if test == FALSE:
            return if_false
        if (if_true, if_false) == (TRUE, FALSE):
            return test
        operands = (test, if_true, if_false)
        if operands not in self._selections:
            if len(self._selections) >= MAX_STEPS:
                raise TooComplex(
                    "the method has too many conditions that depend on each other",
                    hint="split the action",
                )
            variable = max(self._nodes[operand].variable for operand in operands)
            nodes = [self._split_on_variable(operand, variable) for operand in operands]
            true_side = self.select(*(node.if_true for node in nodes))
            false_side = self.select(*(node.if_false for node in nodes))
            self._selections[operands] = self._intern_node(
                _DiagramNode(variable, true_side, false_side)
            )
        return self._selections[operands]

    def _split_on_variable(self, formula: Formula, variable: int) -> _DiagramNode:
        node = self._nodes[formula]
        return node if node.variable == variable else _DiagramNode(variable, formula, formula)

    def _intern_node(self, node: _DiagramNode) -> Formula:
        if node.if_true == node.if_false:
            return node.if_true
        if node not in self._formulas:
            self._formulas[node] = len(self._nodes)
            self._nodes.append(node)
        return self._formulas[node]
