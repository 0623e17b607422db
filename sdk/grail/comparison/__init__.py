"""What goes into a market, and what comes out: prices, traders, estimates and plots."""
