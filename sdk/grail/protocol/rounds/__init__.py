"""The rounds in which operators decide which of several transactions they sign.

docs/internals/glossary.md explains the terms: ballot, decision, epoch, family, lock, scope.
"""
