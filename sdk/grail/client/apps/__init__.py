"""What a deployed app's class and description say: units, defaults, result types and messages."""
