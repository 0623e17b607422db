"""The views of a network's web UI. `grail.web` serves them."""
