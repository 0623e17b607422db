"""The server of the web UI, and of the page that asks for passkeys."""
