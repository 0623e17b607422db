"""The rules for calls and reads of other apps, which both ways to run a method share."""
