"""How the suite runs: tiers, skips, sample sizes, isolation and reports."""
