"""The keys that come from a ceremony: reading its folder, and the result of verifying them."""
