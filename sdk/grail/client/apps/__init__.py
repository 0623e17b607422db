"""What a handle of a deployed app knows beyond its calls."""
