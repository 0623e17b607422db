"""What `grail.compare` measures while a market's agents trade on one exchange."""
