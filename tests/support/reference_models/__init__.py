"""Independent implementations, and the code that compares the product with them."""
