"""Lets a simulation run a class that does not compile."""

import pytest


@pytest.fixture
def unchecked_deploys(monkeypatch):
    """Skip the check of a simulated deploy, which also misses mistakes beyond its budget."""
    monkeypatch.setattr("grail.simulation.wallet.check_deployable", lambda _: None)
