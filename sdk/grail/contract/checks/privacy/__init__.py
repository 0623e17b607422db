"""What a transaction shows of the arguments of an action."""
