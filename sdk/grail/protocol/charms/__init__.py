"""Spells, and the rules that decide whether a spell is correct.

A spell is data in a transaction that assigns charms to the transaction's outputs. Charms are units
of tokens, and states of apps. docs/reference/glossary.md explains the other terms.
"""
