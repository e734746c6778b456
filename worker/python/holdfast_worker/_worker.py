"""The Worker: checks its settings, and drives session and keeper in threads or an event loop."""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import inspect
import logging
import math
import os
import queue
import re
import socket
import threading
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from ._clock import now
from ._gate import Gate
from ._keeper import GRACE, Keeper, Ownership
from ._servers import Secret, Servers
from ._session import QUIET, Session, clean

# Times in seconds (docs/internals/rules.md#o8).
LOOK_EVERY = 0.1  # timers stand still while the machine sleeps
LATE = 0.05  # a step that is so late shows that the program keeps the interpreter busy
HOLD_MAX = 3.0  # for which a late step holds the threads that check a chain
HOLD_MAX_LOOP = 0.5  # the same with asyncio, whose loop may be blocked for other reasons
TELL_TIMEOUT = 1.0  # for the servers to choose the next owners, before own is asked to yield
RELEASE_TIMEOUT = 2.0  # to reach a leader after own has yielded
LINGER = 0.5  # after a stop, so that requests on their way get a refusal


class Worker:
    """One process of a pool. It calls own for each chain that it gets.

    own(ownership) runs while the process may act alone for the chain. It returns when
    ownership.wait says so, or returns IDLE to delete a chain on demand. If it ends otherwise, it
    has failed. Use run for a plain function, and run_async for an async one. The other methods are
    safe in any thread.

    servers, token and ca default to HOLDFAST_ADDR, HOLDFAST_TOKEN and HOLDFAST_CACERT. address is
    the host:port at which callers reach the service, and name defaults to the host name. weight is
    the worker's relative share, and chains_max its limit; 0 means that of the pool. With not_ready,
    it takes no chains until set_ready. A wrong setting raises ValueError or TypeError.

    If nothing is set, servers is 127.0.0.1:7401, and the authorities are those of SSL_CERT_FILE,
    or else Python's. With ca, an address without a scheme is tried with TLS first, and the file may
    be replaced while the worker runs. Constraints test zone and labels. Without a logger, warnings
    go to stderr. White space around the token is removed, and the token is never printed.
    """

    def __init__(
        self,
        pool: str,
        own: Callable[[Ownership], Any],
        *,
        servers: str | Sequence[str] | None = None,
        token: str | None = None,
        ca: str | os.PathLike[str] | None = None,
        address: str = "",
        name: str = "",
        zone: str = "",
        labels: Mapping[str, str] | None = None,
        weight: float = 1,
        chains_max: int = 0,
        not_ready: str = "",
        logger: logging.Logger | None = None,
    ) -> None:
        self._secret = Secret(os.getenv("HOLDFAST_TOKEN", "") if token is None else token)
        del token  # some tools print the local variables of a traceback
        if not self._secret.valid:
            raise ValueError(
                "token (HOLDFAST_TOKEN): it has several lines, or a character that is not "
                "printable ASCII"
            )
        check_types(pool=pool, address=address, name=name, zone=zone, not_ready=not_ready)
        check(pool, own, address, weight, chains_max)
        if not isinstance(labels or {}, Mapping):
            raise TypeError("labels: it must be a mapping")
        check_types(**{f"labels[{key!r}]": value for key, value in (labels or {}).items()})
        if logger is not None and not callable(getattr(logger, "log", None)):
            raise TypeError("logger: it must be a logging.Logger")
        if servers is None:
            servers = os.getenv("HOLDFAST_ADDR") or "127.0.0.1:7401"
        addresses = servers.split(",") if isinstance(servers, str) else servers
        path = os.getenv("HOLDFAST_CACERT", "") if ca is None else os.fspath(ca)
        self._pool = pool
        self._own = own
        self._logger = logger or logging.getLogger("holdfast_worker")
        self._servers = Servers(addresses, pool, self._secret, path, self._log)
        self._gate = Gate()
        self._keeper = Keeper(self._launch, self._give_way, self._log)
        self._session = Session(self._servers, self._keeper, self._secret, self._log, self._wake)
        identity = {
            "name": name or socket.gethostname(),
            "address": address,
            "zone": zone,
            "labels": dict(labels or {}),
        }
        self._session.identity = {field: value for field, value in identity.items() if value}
        if weight != 1:
            self._session.size["weight"] = float(weight)
        if chains_max:
            self._session.size["chains_max"] = chains_max
        # A SimpleQueue takes no lock that a signal handler could wait for.
        self._wakes: queue.SimpleQueue[None] = queue.SimpleQueue()
        self._lines: queue.SimpleQueue[tuple[int, str] | None] = queue.SimpleQueue()
        self._loop: asyncio.AbstractEventLoop | None = None
        self._loop_thread = 0
        self._loop_context = contextvars.Context()  # of run_async, for the tasks of own
        self._woken: asyncio.Event | None = None
        self._stepping = False  # a signal handler that checks a chain must not begin another step
        self._holds = False  # the last step has left the gate closed
        self._ran = False
        self._error: BaseException | None = None
        self._stop_at: float | None = None  # when stop was called
        self._acted_at: float | None = None  # when own last ran, once it was asked to yield
        self._ended_at: float | None = None  # when the last ownership was cancelled for good
        if path and not self._servers.uses_tls:
            self._log(logging.WARNING, "ca (HOLDFAST_CACERT) is not used: all servers have http://")
        if not_ready:
            self.set_not_ready(not_ready)

    def __repr__(self) -> str:
        return f"Worker(pool={self._pool!r})"

    def run(self) -> None:
        """Join the pool, and call own in a thread for each chain, until stop has handed over.

        KeyboardInterrupt and SystemExit also hand over, and are then raised again. It raises
        JoinError if the servers refuse the first request for good. It also does if later they
        refuse the token, or it trusts none of them, for 10 s and beyond its lease. But it goes on
        while it runs chains of a pool that continues on silence. After other failures it logs, and
        keeps trying. A worker runs only once.
        """
        self._begin(asynchronous=False)
        self._session.in_place = True
        # This thread only writes the log, so that leases end even if nobody reads that.
        threading.Thread(target=self._drive, name="holdfast", daemon=True).start()
        try:
            self._write_log(wait=True)
        except BaseException:
            self.stop()
            self._write_log(wait=True)
            raise
        if self._error:
            raise self._error

    async def run_async(self) -> None:
        """Do what run does, with a task for each chain. Cancelling it also hands over.

        The lease is renewed from this event loop, so a loop that hangs loses its chains.
        """
        self._begin(asynchronous=True)
        self._woken = asyncio.Event()
        self._loop_thread = threading.get_ident()
        self._loop_context = contextvars.copy_context()
        self._loop = asyncio.get_running_loop()
        try:
            await self._drive_async(self._loop, self._woken)
        except asyncio.CancelledError:
            self.stop()
            await self._drive_async(self._loop, self._woken)
            raise
        finally:
            self._end()
            self._write_log(wait=False)
        if self._error:
            raise self._error

    def stop(self) -> None:
        """Begin to hand all chains over, after which run returns. A signal handler may call it."""
        self._stop_at = self._stop_at or now()
        self._wake()

    def owned(self, chain: str) -> int | None:
        """Return the fencing token with which the worker owns a chain now. Ask for each request."""
        o = self._keeper.owned(chain)
        return o.token if o else None

    def report_load(self, chain: str, load: float) -> None:
        """Report what a chain costs, in any unit. A chain that is not owned is ignored."""
        if not 0 <= load <= 1e12:
            raise ValueError(f"load: {load} is not a number from 0 to 10^12")
        o = self._keeper.owned(chain)
        if o:
            o._load = float(load)

    def set_not_ready(self, why: str) -> None:
        """Take no further chains, and keep the others. Each new reason is a write to the log."""
        self._session.not_ready = clean(self._secret.hide(why)) or "it gives no reason"
        self._wake()

    def set_ready(self) -> None:
        """Take chains again."""
        if self._session.not_ready:
            self._session.not_ready = ""
            self._wake()

    def _begin(self, asynchronous: bool) -> None:
        candidates = (self._own, type(self._own).__call__)
        if any(map(inspect.iscoroutinefunction, candidates)) != asynchronous:
            raise TypeError("own: use run() for a plain function, and run_async() for an async def")
        with self._keeper.lock:
            if self._ran:
                raise RuntimeError("the worker has run before: create another one")
            self._ran = True

    def _drive(self) -> None:
        try:
            while (pause := self._take_turn()) is not None:
                with contextlib.suppress(queue.Empty):
                    self._wakes.get(timeout=pause)
                    while True:
                        self._wakes.get_nowait()
        finally:
            self._lines.put(None)

    async def _drive_async(self, loop: asyncio.AbstractEventLoop, woken: asyncio.Event) -> None:
        while (pause := self._take_turn()) is not None:
            self._write_log(wait=False)
            timer = loop.call_later(pause, woken.set)
            await woken.wait()
            timer.cancel()
            woken.clear()

    def _wake(self) -> None:
        if self._loop and self._woken:
            with contextlib.suppress(RuntimeError):  # the loop is closed
                self._loop.call_soon_threadsafe(self._woken.set)
        elif self._ended_at is None:
            self._wakes.put(None)

    def _give_way(self) -> None:
        """Let a step that is late go first. The program calls this with each check of a chain."""
        if not self._gate.closed() or self._ended_at is not None:
            return
        if threading.get_ident() != self._loop_thread:
            self._gate.wait(HOLD_MAX_LOOP if self._loop else HOLD_MAX)
        elif not self._stepping:  # a turn of a busy loop may take seconds
            self._loop_context.copy().run(self._take_turn)

    def _take_turn(self) -> float | None:
        """Take a step as _step does. If it is late, hold the program while a request needs that."""
        if self._gate.closed() and not self._holds:
            self._session.quiet_until = now() + QUIET
        self._stepping = True
        self._gate.close()
        try:
            pause = self._step()
        finally:
            self._stepping = False
        self._holds = self._session.needs_quiet()
        if pause is None or self._ended_at is not None:
            self._gate.open(math.inf)
        elif self._holds:
            pause = min(pause, max(self._session.quiet_until - now(), 0))
        else:
            self._gate.open(now() + pause + LATE)
        return pause

    def _step(self) -> float | None:
        """Do what is due. Return how long to wait for the next step, or None after the last."""
        with self._keeper.lock:
            if self._ended_at is not None:
                return LOOK_EVERY / 5 if self._lingers(now() - self._ended_at) else None
            try:
                self._keeper.stopping = self._stop_at is not None
                self._session.step()
                self._keeper.tick()
                if self._stop_at is not None and self._has_stopped(self._stop_at):
                    self._end()
                    return 0
                due = self._session.step()  # the keeper may have given something back
            except Exception as error:
                self._error = error
                self._end()
                return 0
            due = min(due, self._keeper.end or math.inf)
            return min(max(due - now(), 0), LOOK_EVERY)

    def _has_stopped(self, since: float) -> bool:
        """Take the next step of a stop, and report whether nothing more can be given back."""
        session = self._session
        if self._acted_at is None and (session.told_stop or now() >= since + TELL_TIMEOUT):
            self._keeper.ask_all(session.stop_timeout)
            self._acted_at = now()
        if session.left() or self._acted_at is None:
            return session.left()
        if self._keeper.acts():
            self._acted_at = now()
        if now() < max(self._acted_at, session.released_at) + RELEASE_TIMEOUT:
            return False
        if session.joined:
            self._log(logging.WARNING, "no server answers: the chains are free after the lease")
        return True

    def _end(self) -> None:
        with self._keeper.lock:
            self._ended_at = self._ended_at or now()
            self._session.in_place = False
            self._keeper.forget_session()
            self._servers.close()

    def _lingers(self, passed: float) -> bool:
        """Report whether to wait, after the end, for calls of own or for late requests."""
        if self._keeper.calls and passed >= GRACE:
            self._log(logging.WARNING, f"own ignores its cancellation: {list(self._keeper.calls)}")
            return False
        serves = self._session.joined and "address" in self._session.identity
        return bool(self._keeper.calls) or (serves and passed < LINGER)

    def _launch(self, o: Ownership) -> None:
        if not self._loop:
            name = f"holdfast {o.chain}"
            threading.Thread(target=self._call, args=(o,), name=name, daemon=True).start()
            return
        o._task = self._loop.create_task(self._call_async(o))
        # A task that is cancelled before its first turn runs none of its code.
        o._task.add_done_callback(lambda task: self._returned(o, *outcome(task)))

    def _call(self, o: Ownership) -> None:
        try:
            result = self._own(o) if self._keeper.begin(o) else None
        except BaseException as error:
            self._returned(o, None, error)
        else:
            self._returned(o, result, None)

    async def _call_async(self, o: Ownership) -> object:
        return await self._own(o) if self._keeper.begin(o) else None

    def _returned(self, o: Ownership, result: object, error: BaseException | None) -> None:
        if inspect.iscoroutine(result):
            result.close()
            error = TypeError("own has returned a coroutine: it must be an async def that awaits")
        self._keeper.returned(o, result, error)
        self._wake()

    def _log(self, level: int, text: str) -> None:
        self._lines.put((level, self._secret.hide(text)))

    def _write_log(self, wait: bool) -> None:
        """Write the lines that are there or, with wait, all until _drive has ended."""
        while wait or not self._lines.empty():
            try:
                # Python runs a signal's handler only when this wakes, if another thread got it.
                line = self._lines.get(timeout=LOOK_EVERY)
            except queue.Empty:
                continue
            if line is None:
                self._lines.put(None)  # for a second call
                return
            self._logger.log(line[0], "pool %s: %s", self._pool, line[1])


def outcome(task: asyncio.Task[object]) -> tuple[object, BaseException | None]:
    """Return the result and the error of a task that is done."""
    try:
        return task.result(), None
    except BaseException as error:
        return None, error


def check_types(**texts: object) -> None:
    """Name the first setting that is no text."""
    for setting, value in texts.items():
        if not isinstance(value, str):
            raise TypeError(f"{setting}: it must be a str")


def check(pool: str, own: object, address: str, weight: float, chains_max: int) -> None:
    """Name the first setting that is wrong. The servers check name, zone and labels."""
    if not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9._-]{0,39}", pool):
        raise ValueError(f"pool: {pool!r} is not 1 to 40 of A-Z a-z 0-9 . _ -")
    if not callable(own):
        raise ValueError("own: it must be a function")
    if address and not re.fullmatch(r"\S+:\d+", address):
        raise ValueError(f"address: {address!r} is not of the form host:port")
    if not isinstance(weight, (int, float)) or not 1e-6 <= weight <= 1e6:
        raise ValueError(f"weight: {weight!r} is not a number from 0.000001 to 1000000")
    if type(chains_max) is not int or not 0 <= chains_max < 1 << 31:
        raise ValueError(f"chains_max: {chains_max!r} is not a count; 0 means the pool's limit")
