"""Apps whose proving keys come from a ceremony, as `.zkey` files."""
