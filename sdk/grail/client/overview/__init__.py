"""An app's key figures and their history, which the web UI and cards in notebooks share."""
