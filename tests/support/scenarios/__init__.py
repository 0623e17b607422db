"""Networks, operators and markets in a prepared state, and steps that several tests share."""
