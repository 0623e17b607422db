"""Chromium, WebKit, JupyterLab and the course's site, for tests in a real browser."""
