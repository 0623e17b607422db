"""The state of a simulation, and how a call is planned on it and committed."""
