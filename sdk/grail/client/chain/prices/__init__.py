"""Sets and reads the standing prices of an app on a chain."""
