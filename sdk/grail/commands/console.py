"""Terminals, pipes and quoting, where Windows differs from Linux and macOS."""

from __future__ import annotations

import errno
import shlex
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

_ENABLE_ECHO_INPUT = 0x4

if sys.platform == "win32":

    @contextmanager
    def hide_typed_input() -> Iterator[None]:
        """Turn off the console's echo during the block. Then discard the unread lines."""
        import ctypes
        import msvcrt
        from ctypes import wintypes

        kernel = ctypes.WinDLL("kernel32", use_last_error=True)
        console = wintypes.HANDLE(msvcrt.get_osfhandle(sys.stdin.fileno()))
        mode = wintypes.DWORD()
        if not kernel.GetConsoleMode(console, ctypes.byref(mode)):  # `isatty` is true for NUL too
            yield
            return
        if not kernel.SetConsoleMode(console, mode.value & ~_ENABLE_ECHO_INPUT):
            raise ctypes.WinError(ctypes.get_last_error())
        try:
            yield
        finally:
            kernel.FlushConsoleInputBuffer(console)
            kernel.SetConsoleMode(console, mode)

else:

    @contextmanager
    def hide_typed_input() -> Iterator[None]:
        """Turn off the terminal's echo during the block. Then discard the unread lines."""
        import termios

        settings = termios.tcgetattr(sys.stdin)
        no_echo_settings = [*settings[:3], settings[3] & ~termios.ECHO, *settings[4:]]
        termios.tcsetattr(sys.stdin, termios.TCSANOW, no_echo_settings)
        try:
            yield
        finally:
            termios.tcsetattr(sys.stdin, termios.TCSAFLUSH, settings)


def is_broken_pipe(error: OSError) -> bool:
    """Return whether a write has failed because the reading program has ended."""
    if sys.platform == "win32" and error.errno == errno.EINVAL:
        return True
    return isinstance(error, BrokenPipeError)


def split_words(text: str) -> list[str]:
    """Split at spaces outside quotes. Raises `ValueError` if a quote is not closed."""
    lexer = shlex.shlex(text, posix=True)
    lexer.whitespace_split = True
    lexer.commenters = ""
    if sys.platform == "win32":
        lexer.escape = ""  # paths contain backslashes
    return list(lexer)


def format_command(words: Sequence[str]) -> str:
    """Return a command that the user can paste into this system's shell."""
    if sys.platform == "win32":  # cmd.exe has no single quotes
        import subprocess

        return subprocess.list2cmdline(words)
    return shlex.join(words)
