"""Lists of transactions, as users see them."""
