"""What calls and apps show to users: histories, changes, tables and cards."""
