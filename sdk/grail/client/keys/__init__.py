"""The keys of an app for its users: deploying with them, listing them, sending them again."""
