"""Apps and circuits that several tests use."""
