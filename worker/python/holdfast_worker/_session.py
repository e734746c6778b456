"""The worker protocol (docs/reference/protocols.md#worker), as steps that never wait."""

from __future__ import annotations

import logging
import math
import random
import threading
import uuid
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from ._clock import now
from ._keeper import Keeper, Log
from ._servers import JoinError, Reply, Secret, Servers
from ._trust import Refusals

# Times between requests, in seconds (docs/internals/rules.md#w14).
OVERDUE = 0.5  # after which another server is asked, at the earliest
OVERDUE_USUAL = 2.0  # the same with a long lease, while answers are on time
OVERDUE_JOIN = 3.0  # the same for a join, which risks no lease
OVERDUE_MAX = 10.0  # without a lease, the patience doubles up to this
QUICK_JITTER = 0.2  # after a failure, while other servers have not been tried
JITTER_MIN = 0.05
JITTER_MAX = 1.0
EARLY_PAUSE = 0.1  # between requests that are answered early, and without news
YIELD_PAUSE = 0.01  # so that a quick release needs no second connection
REFUSED_MAX = 10.0  # after which a worker that the servers refuse ends, once its lease has ended
QUIET = 0.03  # for which a busy program is held, so that a request or its reply can pass

STOP_TIMEOUT = 5.0  # for own to yield when the worker stops, unless the pool sets a time
LOAD_REPEAT = 30.0  # a worker does not notice a new leader, which knows no loads
ITEMS_MAX = 1024  # releases, and loads, in a request
FAILURES_MAX = 128  # releases with an error in a request


@dataclass
class Request:
    """A request whose reply still counts."""

    url: str
    body: dict[str, Any] = field(repr=False)
    asked: float
    wait: float
    overdue: float  # when to look for fallbacks
    deadline: float  # when to ask another server
    reply: Reply | None = None  # set by its thread


class Session:
    """Joins, renews the lease, and joins again. Callers hold the keeper's lock."""

    def __init__(
        self,
        servers: Servers,
        keeper: Keeper,
        secret: Secret,
        log: Log,
        wake: Callable[[], None],
    ) -> None:
        self.identity: dict[str, Any] = {}  # sent with a join
        self.size: dict[str, Any] = {}  # weight and chains_max, unless they are the defaults
        self.not_ready: str | None = None  # why; "" = it is ready; None = it always was
        self.stop_timeout = STOP_TIMEOUT
        self.told_stop = False
        self.released_at = 0.0  # when the servers last took releases
        self.joined = False  # at any time
        self.in_place = False  # the thread of a request may read its reply and send the next one
        self.quiet_until = -math.inf  # the program is held till then, so a reply may yet come
        self._servers = servers
        self._refusals = Refusals(servers.configured)
        self._refusal_logged = ""
        self._keeper = keeper
        self._secret = secret
        self._log = log
        self._wake = wake
        self._request: Request | None = None
        self._wait = 1.0  # for a change: a fifth of the lease
        self._next = 0.0  # when to send the next request
        self._calm = False  # news is sent before that
        self._turn = False  # the next request goes to another server
        self._failures = 0  # since the last answer
        self._lateness = 0.0  # of recent answers
        self._warned: set[str] = set()  # causes of failures since the last answer
        self._ignored: list[str] = []  # settings that the last warning has named
        self._loads_due = 0.0
        self._reset()

    def _reset(self) -> None:
        self._process = str(uuid.uuid4())
        self._id = 0  # 0 = it has to join
        self._revision = 0
        self._offered = False  # an answer of this session has offered health
        self._told_why = ""

    def left(self) -> bool:
        """Report whether the worker stops, and the servers have no session for it."""
        return self._keeper.stopping and not self._id and not self._request

    def needs_quiet(self) -> bool:
        """Report whether a request is about to be sent, or its reply to arrive."""
        request = self._request
        if not request or now() >= self.quiet_until:
            return False
        return not request.asked + QUIET < now() < request.asked + request.wait

    def step(self) -> float:
        """Read a reply or send a request, if it is time. Return when to be called again."""
        self._servers.expire()
        request = self._request
        if request and request.reply:
            self._request = None
            self._receive(request, request.reply)
        elif request and now() >= max(request.deadline, self.quiet_until):
            self._request = None
            self._failed(request, Reply(error="no answer in time"))
            self._next = 0.0  # its deadline had the jitter
        elif request and now() >= request.overdue:
            request.overdue = math.inf
            self._probe()
        elif request and request.wait and request.overdue < math.inf and self._has_news():
            self._request = None  # nobody reads its answer
        if self.left():
            return math.inf
        if not self._request and (now() >= self._next or (self._calm and self._has_news())):
            self._send()
        if not self._request:
            return self._next
        return min(self._request.overdue, max(self._request.deadline, self.quiet_until))

    def _has_news(self) -> bool:
        readiness = self._offered and (self.not_ready or "") != self._told_why
        return bool(self._keeper.released) or self._keeper.stopping != self.told_stop or readiness

    def _send(self) -> None:
        request = self._prepare()
        try:
            threading.Thread(target=self._post, args=(request,), daemon=True).start()
        except RuntimeError as error:  # the process may have no more threads
            request.reply = Reply(error=str(error))

    def _prepare(self) -> Request:
        if self._turn:  # only now, so that the probes have had time
            self._turn = False
            self._servers.advance()
        body = self._renewal() if self._id else {"process": self._process, **self.identity}
        wait = body.get("wait_ms", 0) / 1000
        asked = now()
        overdue = asked + wait + self._patience(wait)
        deadline = overdue + random.uniform(0, self._jitter_limit(overdue))
        request = Request(self._servers.present, body, asked, wait, overdue, deadline)
        self._request = request
        self._next = 0.0
        self._calm = False
        return request

    def _post(self, first: Request) -> None:
        request: Request | None = first
        while request:
            reply = self._servers.post(request.url, request.body)
            late = now() - request.asked - request.wait
            if not reply.error and late >= 0:  # also if it was abandoned
                self._lateness = max(late, self._lateness * 3 / 4)
            request = self._follow(request, reply)
        self._wake()

    def _follow(self, request: Request, reply: Reply) -> Request | None:
        """Leave a reply for step or, if it only renews the lease, return the next request.

        Waking one thread and starting another would each have to wait for the interpreter's lock.
        """
        only_renews = not reply.error and reply.answer.get("owned") is None
        if not (self.in_place and only_renews):
            request.reply = reply
            return None
        with self._keeper.lock:
            if not (self.in_place and self._id and request is self._request):
                request.reply = reply
                return None
            self._request = None
            self._receive(request, reply)
            return self._prepare() if now() >= self._next else None

    def _renewal(self) -> dict[str, Any]:
        body = {
            "process": self._process,
            "session": self._id,
            "revision": self._revision,
            "wait_ms": 0 if self._has_news() or self._failures else int(self._next_wait() * 1000),
            "released": self._releases(),
            "load": self._loads(),
            "stopping": self._keeper.stopping,
        }
        # Every request has these, because an abandoned one may arrive after a newer one.
        why = self.not_ready
        if self._offered:
            body.update(self.size)
        if self._offered and why is not None:
            body.update(ready=not why, not_ready_why=why)
        return body

    def _releases(self) -> list[dict[str, Any]]:
        releases = []
        failures = 0
        for pending in self._keeper.released.values():
            release = dict(pending)
            if not self._offered:
                release.pop("reason", None)
                release.pop("error", None)
            if "error" in release:
                release["error"] = clean(self._secret.hide(release["error"]))
                failures += 1
            releases.append(release)
            if len(releases) == ITEMS_MAX or failures == FAILURES_MAX:
                break
        return releases

    def _loads(self) -> list[dict[str, Any]]:
        """Return the loads that differ by an eighth from what the leader knows."""
        repeat = now() >= self._loads_due
        if repeat:
            self._loads_due = now() + LOAD_REPEAT
        loads = []
        for o in self._keeper.calls.values():
            if repeat:
                o._load_sent = -1.0
            if o._live and o._load is not None and abs(o._load - o._load_sent) > o._load_sent / 8:
                loads.append({"chain": o.chain, "value": o._load})
        return loads[:ITEMS_MAX]

    def _next_wait(self) -> float:
        """Return how long a request may wait. After a late answer, little of the lease is left."""
        left = self._keeper.lease - now()
        wait = min(self._wait, left / 2) if left > 0 else self._wait
        return max(wait - self._lateness, wait / 4) if self._busy() else wait

    def _busy(self) -> bool:
        """Report whether the program has kept a step waiting within the last lease."""
        return now() < self.quiet_until + 5 * self._wait

    def _patience(self, wait: float) -> float:
        """Return how late an answer may be. Changing servers only burdens busy ones more."""
        slow = 2 * self._lateness
        left = self._keeper.lease - now()
        if not self._id:
            rounds = min(self._failures // len(self._servers.configured), 2)
            return min(max(OVERDUE_JOIN * (1 << rounds), slow), OVERDUE_MAX)
        if left <= 0:
            return min(max(OVERDUE * (1 << min(self._failures, 5)), slow), OVERDUE_MAX)
        spare = left - wait
        if self._busy():  # a new connection would need the interpreter's lock many times
            slow = spare
        usual = min(spare * min(self._failures + 1, 2) / 3, OVERDUE_USUAL)
        return max(OVERDUE, usual, min(slow, spare * 3 / 4))

    def _jitter_limit(self, at: float) -> float:
        left = self._keeper.lease - at
        return max(left / 4, JITTER_MIN) if left > 0 else JITTER_MAX

    def _receive(self, request: Request, reply: Reply) -> None:
        if reply.error and reply.code != "unknown-session":
            self._failed(request, reply)
            return
        if self._warned:
            self._log(logging.INFO, "the servers answer again")
        self._warned.clear()
        self._failures = 0
        self._refusals.accepted()
        self._refusal_logged = ""
        if reply.status == 410:
            if not self._keeper.stopping:
                self._log(logging.WARNING, "the session has ended: giving up all chains to rejoin")
            self._keeper.forget_session()
            self._reset()
            self._next = now() + random.uniform(0, QUICK_JITTER)
            return
        self._learn(reply.answer)
        if self._id:
            self._renewed(request, reply.answer)
        else:
            self._id = reply.answer["session"]
            self.joined = True
            self._log(logging.INFO, f"joined as session {self._id}")

    def _learn(self, answer: dict[str, Any]) -> None:
        self._servers.learn(answer.get("servers") or [])
        self._offered = self._offered or "health" in (answer.get("offers") or [])
        if not self._keeper.stopping:
            handover = answer.get("handover_ms", 0) if answer.get("pool_handover") else 0
            self.stop_timeout = handover / 1000 or STOP_TIMEOUT
        names = [*self.size] if self.not_ready is None else [*self.size, "readiness"]
        if not self._offered and names != self._ignored:
            self._ignored = names
            text = "settings of this worker have no effect until all servers are upgraded"
            self._log(logging.WARNING, f"{text}: {', '.join(names)}")

    def _renewed(self, request: Request, answer: dict[str, Any]) -> None:
        body = request.body
        for release in body["released"]:
            self._keeper.released.pop((release["chain"], release["token"]), None)
            self.released_at = now()
        for load in body["load"]:
            if load["chain"] in self._keeper.calls:
                self._keeper.calls[load["chain"]]._load_sent = load["value"]
        self.told_stop = body["stopping"]
        self._told_why = body.get("not_ready_why", "")
        self._revision = answer["revision"]
        valid = answer["valid_ms"] / 1000
        if valid > 0:
            self._wait = (valid + 0.2) * 2 / 9  # valid is 90 % of the lease, less 200 ms
        owned = answer.get("owned")
        self._calm = True
        if request.wait and answer["revision"] == body["revision"]:
            self._next = request.asked + min(self._wait, EARLY_PAUSE)
        elif any(grant["yield"] for grant in owned or []):
            self._next = now() + YIELD_PAUSE
        self._keeper.apply(request.asked + valid, answer.get("on_silence") == "continue", owned)

    def _failed(self, request: Request, reply: Reply) -> None:
        last = self._failures + 1 >= len(self._servers.configured)
        what = self._secret.hide(f"{self._servers.present}: {reply.error}")
        refused = reply.code in ("invalid", "unauthorized", "forbidden", "cross-site", "too-large")
        if not self.joined and (refused or reply.requires_tls or (reply.tls_mismatch and last)):
            raise JoinError(f"cannot join the pool at {what}")
        self._check_refused(request, reply, what)
        if reply.code in ("invalid", "unsupported"):
            self._offered = False  # an older cluster may have taken the place
        if not self._id and reply.status == 429:  # the server has told it its turn
            self._next = now() + reply.retry_after + random.uniform(0, JITTER_MAX)
            return
        self._probe()
        limit = self._jitter_limit(now())
        # All workers of a server that ends fail at once. Those with nothing to say take their time.
        self._calm = request.wait > 0
        if not self._calm:
            untried = self._failures < len(self._servers.configured) and reply.status != 429
            limit = min(limit, QUICK_JITTER if untried else JITTER_MAX)
        self._next = now() + random.uniform(0, limit) + (0 if self._id else reply.retry_after)
        self._failures += 1
        self._turn = True
        if not 0 < reply.status < 500:
            self._servers.avoid()
        cause = reply.code if reply.status < 500 else ""
        if last and cause not in self._warned:
            self._warned.add(cause)
            self._log(logging.WARNING, f"cannot sync with the servers, trying again: {what}")

    def _check_refused(self, request: Request, reply: Reply, what: str) -> None:
        """Record a failure, and raise JoinError if the worker stays refused beyond its lease."""
        why = ""
        if reply.tls_mismatch:
            why = f"this worker trusts none of the servers: {what}"
        elif reply.code in ("unauthorized", "forbidden") or reply.requires_tls:
            why = f"the servers refuse this worker: {what}"
        elif reply.status:
            self._refusals.accepted()
            return
        self._refusals.failed(request.url, why)
        # A restart would end the chains that may run without servers.
        continues = self._keeper.end == math.inf and self._keeper.acts()
        if not continues and now() >= max(self._refusals.since + REFUSED_MAX, self._keeper.lease):
            raise JoinError(self._refusals.why)
        if self._refusals.since == math.inf:
            return
        text = "the credentials no longer work: ending soon unless that changes"
        if continues:
            text = "the credentials no longer work: keeping the chains, and trying again"
        if text != self._refusal_logged:
            self._refusal_logged = text
            self._log(logging.ERROR, f"{text}: {self._refusals.why}")

    def _probe(self) -> None:
        if self._failures + 1 >= len(self._servers.configured):
            self._servers.probe()


def clean(text: str) -> str:
    """Return a text for operators as one line of UTF-8, no longer than the servers keep."""
    line = "".join(c if c.isprintable() else " " for c in text[:400])
    return line.encode()[:400].decode(errors="ignore").strip()
