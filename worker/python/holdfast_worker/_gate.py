"""Gives the interpreter to a renewal that the program's own threads keep waiting."""

from __future__ import annotations

import math
import threading

from ._clock import now


class Gate:
    """Holds the threads that check an ownership while the worker's next step is late.

    Python hands its lock to any waiting thread. Among eight that keep it for 0.25 s each, a renewal
    would wait for seconds each time that it needs it. The gate closes by the clock, because the
    thread that is late cannot close it.
    """

    def __init__(self) -> None:
        self._closes = math.inf
        self._hold_until: float | None = None
        self._opened = threading.Event()  # replaced each time that it is set

    def closed(self) -> bool:
        """Report whether callers are held."""
        return now() >= self._closes

    def close(self) -> None:
        """Hold callers from now on."""
        self._closes = 0.0

    def open(self, until: float) -> None:
        """Let callers pass until that time."""
        opened = self._opened
        self._closes = until
        self._hold_until = None
        self._opened = threading.Event()
        opened.set()

    def wait(self, limit: float) -> None:
        """Return when the gate is open, or has held its first caller for limit seconds."""
        while True:  # it may close again before this thread gets its turn
            opened = self._opened
            if not self.closed():
                return
            until = self._hold_until or now() + limit
            self._hold_until = until
            left = until - now()
            if left <= 0:
                return
            opened.wait(left)
