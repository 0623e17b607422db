"""The order desk: an app that adds market and limit orders to a deployed exchange."""
