"""Lets a user try thefts on a network of play money, and shows which check stops each theft.

Begin with `mallory.steal(pool)`, where `mallory` is any wallet.
"""
