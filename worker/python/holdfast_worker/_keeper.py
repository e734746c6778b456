"""Decides when calls of own begin and end. It follows internal/keeper, and knows no HTTP."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import math
import threading
import traceback
from collections.abc import Callable
from typing import Any

from ._clock import now

#: What own returns when nobody uses its chain. A chain on demand is then deleted.
IDLE = object()

# How many seconds a chain waits for a call of own that was cancelled.
GRACE = 1.0

Log = Callable[[int, str], None]


class Cancellation(threading.Event):
    """An event that gives way to a late renewal when it is checked, as Ownership.owned does."""

    def __init__(self, give_way: Callable[[], None]) -> None:
        super().__init__()
        self._give_way = give_way

    def is_set(self) -> bool:
        self._give_way()
        return super().is_set()


class Ownership:
    """The right to act alone for a chain. A Worker creates it, and passes it to own."""

    def __init__(self, keeper: Keeper, chain: str, token: int, key: str | None) -> None:
        self.chain = chain
        #: The fencing token. It is larger than that of every earlier owner.
        self.token = token
        #: The key for which the chain was created on demand.
        self.key = key
        #: Set when own must stop at once. With asyncio, its task is cancelled, too.
        self.cancelled: threading.Event = Cancellation(keeper.give_way)
        self._keeper = keeper
        self._yielding = threading.Event()
        self._waiters: set[asyncio.Future[None]] = set()
        self._task: asyncio.Task[object] | None = None
        self._live = False  # own runs, and is not cancelled
        self._asked = False  # to yield
        self._lapsed = False  # it ended with the lease, before it was asked
        self._released = False
        self._load: float | None = None
        self._load_sent = -1.0  # what the leader knows; -1 = nothing

    def __repr__(self) -> str:
        return f"Ownership(chain={self.chain!r}, token={self.token}, key={self.key!r})"

    def owned(self) -> bool:
        """Report whether this ownership holds now. It reads the clock, so it is never late."""
        return self._keeper.owned(self.chain) is self

    def wait(self, timeout: float | None = None) -> bool:
        """Wait until own should return, and report whether it should: False after the timeout."""
        return self._yielding.wait(timeout) or not self.owned()

    async def wait_async(self, timeout: float | None = None) -> bool:
        """Do what wait does, in an event loop."""
        waiter = asyncio.get_running_loop().create_future()
        try:
            with self._keeper.lock:
                self._waiters.add(waiter)
            if not self.wait(0):
                await asyncio.wait([waiter], timeout=timeout)
        finally:
            with self._keeper.lock:
                self._waiters.discard(waiter)
        return self.wait(0)

    def _wake(self) -> None:
        self._yielding.set()
        while self._waiters:
            waiter = self._waiters.pop()
            with contextlib.suppress(RuntimeError):  # its loop is closed
                waiter.get_loop().call_soon_threadsafe(waiter.set_result, None)


class Keeper:
    """Runs own for what a process owns. Callers hold lock, except for owned, begin and returned."""

    def __init__(
        self, launch: Callable[[Ownership], None], give_way: Callable[[], None], log: Log
    ) -> None:
        self.lock = threading.RLock()
        self.calls: dict[str, Ownership] = {}  # for which own has not returned
        self.released: dict[tuple[str, int], dict[str, Any]] = {}  # until the servers know
        self.lease = 0.0  # until when calls may begin
        self.end = 0.0  # until when they may go on; 0 = none goes on
        self.stopping = False
        self.give_way = give_way  # to a late renewal
        self._launch = launch
        self._log = log
        self._listed: dict[str, Ownership] = {}  # by the servers, also if they were given back
        self._waiting: set[Ownership] = set()  # for their start
        self._deadlines: dict[Ownership, float] = {}  # of a start, a yield, or a return
        # Tokens come from one counter. One that is not above this may have been used before.
        self._forgotten = 0

    def owned(self, chain: str) -> Ownership | None:
        """Return the ownership of a chain. It reads the clock, because tick may be late."""
        self.give_way()  # first, so that the answer is fresh
        o = self.calls.get(chain)
        if o and now() < self.end and o._live:
            return o  # threads that queue for the lock could no longer give way
        with self.lock:  # a renewal that is being applied must not contradict a denial
            o = self.calls.get(chain)
            return o if o and o._live and now() < self.end else None

    def acts(self) -> bool:
        """Report whether any call of own runs and is not cancelled."""
        return any(o._live for o in self.calls.values())

    def apply(self, lease: float, outlast: bool, owned: list[dict[str, Any]] | None) -> None:
        """Do what an answer asks for. With outlast, calls go on after the lease."""
        self._check_lease()  # a late renewal must not revive what owned has denied
        self.lease = max(self.lease, lease)
        self.end = math.inf if outlast else self.lease
        if owned is None:
            return
        forgotten = self._forgotten
        tokens = {grant["chain"]: grant["token"] for grant in owned}
        for gone in [o for o in self._listed.values() if tokens.get(o.chain) != o.token]:
            self._forget(gone)
        for grant in owned:
            o = self._listed.get(grant["chain"]) or self._list(grant)
            if o._live and grant["yield"]:
                self._ask(o)
            elif o in self._waiting and (grant["yield"] or self.stopping or o.token <= forgotten):
                self._release(o)

    def tick(self) -> None:
        """Start what can start, and act on all times that have passed."""
        self._check_lease()
        for o in list(self._waiting):
            if now() >= self.lease:
                self._release(o, reason="lease")
            elif o.chain not in self.calls:
                self._start(o)
        moment = now()
        for o in [o for o, deadline in self._deadlines.items() if deadline <= moment]:
            if o._live:
                self._log(logging.WARNING, f"gave up {o.chain}: own did not yield in time")
                self._give_up(o)
            elif o in self._waiting:
                self._fail(o, "the service has not stopped its earlier work for the chain")
            else:
                self._release(o, reason="lease" if o._lapsed else "")

    def ask_all(self, timeout: float) -> None:
        """Ask all calls to yield, and cancel them after the timeout."""
        for o in list(self._waiting):
            self._release(o)
        for o in self.calls.values():
            if o._live:
                self._ask(o)
                self._deadlines[o] = now() + timeout

    def forget_session(self) -> None:
        """End all ownerships. Nobody is left to whom they could be given back."""
        for o in self.calls.values():
            o._released = True
        for o in list(self._listed.values()):
            self._forget(o)
        self.released.clear()
        self.lease = 0.0
        self.end = 0.0
        self._forgotten = 0

    def begin(self, o: Ownership) -> bool:
        """Report whether own may still be called. A thread or task may get its turn late."""
        with self.lock:
            if o._live and now() >= self.lease:
                o._lapsed = not o._asked
                self._cancel(o)
            return o._live

    def returned(self, o: Ownership, result: object, error: BaseException | None) -> None:
        """Give a chain back after own has returned or raised."""
        why = "the service gave the chain back unasked, with no error"
        if error:
            why = traceback.format_exception_only(type(error), error)[-1].strip()
        if error and not isinstance(error, asyncio.CancelledError):
            trace = "".join(traceback.format_exception(type(error), error, error.__traceback__))
            self._log(logging.WARNING, f"own has failed at {o.chain}:\n{trace.rstrip()}")
        with self.lock:
            unasked = o._live and not o._asked
            self._cancel(o)
            del self.calls[o.chain]
            if result is IDLE:
                self._release(o, idle=True)
            elif o._lapsed or (unasked and now() >= self.end):
                self._release(o, reason="lease")
            elif unasked:
                self._release(o, reason="failed", error=why)
            else:
                self._release(o)

    def _list(self, grant: dict[str, Any]) -> Ownership:
        o = Ownership(self, grant["chain"], grant["token"], grant.get("key"))
        self._listed[o.chain] = o
        self._waiting.add(o)
        self._deadlines[o] = now() + GRACE  # for an earlier call
        return o

    def _start(self, o: Ownership) -> None:
        self._waiting.remove(o)
        del self._deadlines[o]
        o._live = True
        self.calls[o.chain] = o
        try:
            self._launch(o)
        except RuntimeError as error:  # the process may have no more threads
            self.returned(o, None, error)

    def _check_lease(self) -> None:
        if not self.end or now() < self.end:
            return
        self.end = 0.0
        live = [o for o in self.calls.values() if o._live]
        for o in live:
            o._lapsed = not o._asked
            self._give_up(o)
        if live:
            self._log(logging.WARNING, "gave up all chains: the lease has ended without a renewal")

    def _forget(self, o: Ownership) -> None:
        """End what is no longer listed. It is given back only once own has returned."""
        del self._listed[o.chain]
        self._forgotten = max(self._forgotten, o.token)
        if o._live:
            self._cancel(o)
        elif o in self._waiting:
            self._release(o)

    def _ask(self, o: Ownership) -> None:
        o._asked = True
        o._wake()

    def _cancel(self, o: Ownership) -> None:
        o._live = False
        self._deadlines.pop(o, None)
        o.cancelled.set()
        if o._task:
            o._task.cancel()
        o._wake()

    def _give_up(self, o: Ownership) -> None:
        """Cancel a call, and give its chain back soon, whether it returns or not."""
        self._cancel(o)
        self._deadlines[o] = now() + GRACE

    def _fail(self, o: Ownership, why: str) -> None:
        self._log(logging.WARNING, f"gave back {o.chain}: {why}")
        self._release(o, reason="failed", error=why)

    def _release(self, o: Ownership, **details: object) -> None:
        self._waiting.discard(o)
        self._deadlines.pop(o, None)
        if not o._released:
            o._released = True
            given = {name: value for name, value in details.items() if value}
            self.released[o.chain, o.token] = {"chain": o.chain, "token": o.token, **given}
