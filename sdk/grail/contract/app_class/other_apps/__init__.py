"""The rules for calls and reads of other apps, shared by tracing and concrete execution."""
