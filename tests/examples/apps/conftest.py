"""Fixtures for the tests of the gallery."""

from drivers.app_drivers import deploy  # noqa: F401
