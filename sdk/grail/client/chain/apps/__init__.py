"""Reads and checks what belongs to a deployed app: callees, children, own tokens and payees."""
