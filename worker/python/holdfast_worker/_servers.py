"""Chooses the server to ask, and speaks HTTP. It knows neither proxies nor redirects.

Each system call gives up the interpreter's lock, which a busy program returns late. So a request is
one write and one read, on a socket without a timeout: with one, Python would poll before each.
"""

from __future__ import annotations

import contextlib
import http.client
import json
import random
import re
import socket
import ssl
import threading
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from typing import Any
from urllib.parse import urlsplit

from ._clock import now
from ._keeper import Log
from ._trust import CONNECT_TIMEOUT, Dialer, NoTLSError

ANSWER_TIMEOUT = 15.0  # beyond the wait, also of a request that was abandoned
SPARE_TIMEOUT = 10.0  # after which an unused connection is not used again
ANSWER_BYTES_MAX = 256 << 20
FALLBACKS_MAX = 8


class JoinError(Exception):
    """The servers refuse the worker for good, as they do with a wrong token.

    run raises it if the first join fails for a reason that waiting cannot cure, such as an invalid
    name, zone or label, or an untrusted certificate. It also does once a running worker has been
    refused for 10 s, and its lease has ended. But no refusal stops a worker that has chains of a
    pool that continues on silence. After any other failure, the worker logs a warning, and keeps
    trying, also at other servers that the cluster has named.
    """


@dataclass
class Reply:
    """The outcome of a request: an answer, or an error."""

    status: int = 0  # 0 = there was no response
    answer: dict[str, Any] = field(default_factory=dict)
    error: str = ""
    code: str = ""  # of a problem; an answer without one may be a gateway's
    retry_after: int = 0
    tls_mismatch: bool = False
    requires_tls: bool = False


def parse_url(address: str) -> str:
    """Return the URL of a server. An address without a scheme gets http://."""
    url = address.strip()
    if "://" not in url:
        url = f"http://{url}"
    with contextlib.suppress(ValueError):
        parts = urlsplit(url)
        plain = re.fullmatch(r"[!-~]+", url) and not re.search(r"[@?#]", url)
        if plain and parts.scheme in ("http", "https") and parts.hostname and parts.port != 0:
            return parts.geturl().rstrip("/")
    shown = "an address" if re.search(r"[@?#]", url) else repr(address)  # it may hold a secret
    raise ValueError(f"servers: {shown} is not of the form http://host:port or https://host:port")


def with_tls(url: str) -> str:
    """Return an https URL for an http one, with the same port."""
    parts = urlsplit(url)
    netloc = parts.netloc if parts.port else f"{parts.netloc.rstrip(':')}:80"
    return parts._replace(scheme="https", netloc=netloc).geturl()


class Secret:
    """An access token. It has no printable form, and is not among the attributes of anything."""

    def __init__(self, token: str) -> None:
        # A file may begin with a byte order mark, which the environment may fail to decode.
        token = re.sub(r"^[\s\ufeff\udcfe\udcff]+|[\s\ufeff]+\Z", "", token)
        self.valid = token.isascii() and token.isprintable()
        self._reveal: Callable[[], str] = lambda: token

    def headers(self) -> dict[str, str]:
        """Return the headers that present the token."""
        return {"Authorization": f"Bearer {self._reveal()}"} if self._reveal() else {}

    def hide(self, text: str) -> str:
        """Return a text without the token. Something between here and a server may echo it."""
        return text.replace(self._reveal(), "[token]") if self._reveal() else text


class Servers:
    """The configured servers, and the fallbacks that answers name. post is safe in any thread."""

    def __init__(
        self, addresses: Sequence[str], pool: str, secret: Secret, ca: str, log: Log
    ) -> None:
        urls = [parse_url(address) for address in addresses]
        if not urls:
            raise ValueError("servers: name at least one, such as http://127.0.0.1:7401")
        self._strict = {url for url in urls if url.startswith("https:")}
        self._dialer = Dialer(ca, log)
        if ca and self._strict:
            self._dialer.load()
        self.configured = [
            self._try_tls(url) if ca and "://" not in address else url
            for address, url in zip(addresses, urls)
        ]
        self.uses_tls = any(url.startswith("https:") for url in self.configured)
        random.shuffle(self.configured)  # so the workers of a failed server spread evenly, too
        self.present = self.configured[0]
        self._path = f"/v1/pools/{pool}/sync"
        self._secret = secret
        self._at = 0  # in the configured servers, followed by the fallbacks
        self._named: list[str] = []
        self._fallbacks: list[str] = []
        self._usable: set[str] = set()  # fallbacks that have passed a probe
        self._probing: set[str] = set()
        self._spare: dict[str, tuple[float, socket.socket]] = {}
        self._deadlines: dict[socket.socket, float] = {}  # of the connections in use
        self._closed = False
        self._lock = threading.Lock()  # of the last three

    def learn(self, named: list[str]) -> None:
        """Replace the fallbacks. With https://, the token goes to none that lacks it."""
        if named == self._named:
            return
        self._named = named
        urls = set()
        for address in named:
            with contextlib.suppress(ValueError):
                urls.add(parse_url(address))
        if self.uses_tls and not self._strict:  # a server may have got TLS since it was named
            urls = {self._try_tls(url) if url.startswith("http:") else url for url in urls}
        urls -= set(self.configured)
        safe = [url for url in urls if url.startswith("https:") or not self._strict]
        self._fallbacks = random.sample(safe, min(len(safe), FALLBACKS_MAX))

    def probe(self) -> None:
        """Find out in the background which fallbacks can be reached. A probe has no secret."""
        for url in set(self._fallbacks) - self._usable - self._probing:
            self._probing.add(url)
            try:
                threading.Thread(target=self._probe, args=(url,), daemon=True).start()
            except RuntimeError:  # the process may have no more threads
                self._probing.discard(url)

    def advance(self) -> None:
        """Make the next usable server the present one."""
        self._usable.discard(self.present)
        urls = self.configured + self._fallbacks
        while True:
            self._at = (self._at + 1) % len(urls)
            self.present = urls[self._at]
            if self._at < len(self.configured) or self.present in self._usable:
                return

    def avoid(self) -> None:
        """Leave the node of the last request: a name or a TCP balancer may stand for several."""
        self._dialer.avoid(self.present)
        with self._lock:
            if self.configured == [self.present] and self.present in self._spare:
                self._spare.pop(self.present)[1].close()

    def post(self, url: str, body: dict[str, Any]) -> Reply:
        """Send one request, and wait for its reply."""
        try:
            response, data = self._exchange(url, self._path, body)
        except (OSError, ValueError, http.client.HTTPException) as error:
            mismatch = isinstance(error, ssl.SSLCertVerificationError)
            advice = "; name the cluster's CA with ca or HOLDFAST_CACERT" if mismatch else ""
            mismatch = mismatch or isinstance(error, NoTLSError)
            return Reply(error=f"{type(error).__name__}: {error}{advice}", tls_mismatch=mismatch)
        try:
            parsed = json.loads(data)
        except ValueError:
            parsed = None
        if response.status == 200:
            if fits(body, parsed):
                return Reply(200, parsed)
            return Reply(200, error="the answer is not that of a Holdfast server to this request")
        reply = Reply(response.status, error=f"the answer has the status {response.status}")
        if isinstance(parsed, dict) and has(parsed, code=str, detail=str):
            reply.code = parsed["code"]
            reply.error = f"{reply.code}: {parsed.get('detail')}"
        elif b"HTTP request to an HTTPS server" in data:
            reply.error = "the server requires TLS: use an address with https://"
            reply.requires_tls = True
        with contextlib.suppress(ValueError):
            reply.retry_after = min(max(int(response.getheader("Retry-After", "")), 0), 60)
        return reply

    def expire(self) -> None:
        """End the requests that have taken too long. Call it regularly."""
        with self._lock:
            for connection, deadline in list(self._deadlines.items()):
                if self._closed or now() > deadline:
                    del self._deadlines[connection]
                    with contextlib.suppress(OSError):
                        # The method of an SSLSocket would let its thread go on without TLS.
                        socket.socket.shutdown(connection, socket.SHUT_RDWR)

    def close(self) -> None:
        """Close all connections."""
        with self._lock:
            self._closed = True
            while self._spare:
                self._spare.popitem()[1][1].close()
        self.expire()

    def _try_tls(self, plain: str) -> str:
        url = with_tls(plain)
        if url not in self._strict:
            self._dialer.optional.add(url)
        return url

    def _probe(self, url: str) -> None:
        with contextlib.suppress(OSError, ValueError, http.client.HTTPException):
            if self._exchange(url, "/livez", None)[0].status == 200:
                self._usable.add(url)
        self._probing.discard(url)

    def _exchange(
        self, url: str, path: str, body: dict[str, Any] | None
    ) -> tuple[http.client.HTTPResponse, bytes]:
        timeout = ANSWER_TIMEOUT + body.get("wait_ms", 0) / 1000 if body else CONNECT_TIMEOUT
        deadline = now() + timeout
        connection = self._connect(url)
        reusable = False
        try:
            with self._lock:
                if self._closed:
                    raise OSError("the worker has ended")
                self._deadlines[connection] = deadline
            connection.sendall(self._encode(url, path, body))
            data = bytearray()
            with http.client.HTTPResponse(connection) as response:
                response.begin()
                while chunk := response.read1(1 << 16):
                    data += chunk
                    if len(data) > ANSWER_BYTES_MAX:
                        raise OSError("the answer does not end")
            # The late answer of a node that was left must not bring its connection back.
            avoided = response.status >= 500 and self.configured == [url]
            reusable = not (response.will_close or avoided)
            return response, bytes(data)
        finally:
            with self._lock:
                expired = self._deadlines.pop(connection, None) is None
                if reusable and not (expired or self._closed or url in self._spare):
                    self._spare[url] = (now(), connection)
                else:
                    connection.close()

    def _encode(self, url: str, path: str, body: dict[str, Any] | None) -> bytes:
        """Return a whole request. http.client would write its head and its body apart."""
        parts = urlsplit(url)
        content = json.dumps(body) if body else ""
        headers = {"Host": parts.netloc, "Accept-Encoding": "identity"}
        if body:
            headers["Content-Type"] = "application/json"
            headers["Content-Length"] = str(len(content))
            headers.update(self._secret.headers())
        lines = [f"{'POST' if body else 'GET'} {parts.path}{path} HTTP/1.1"]
        lines += [f"{name}: {value}" for name, value in headers.items()]
        return "\r\n".join([*lines, "", content]).encode("ascii")

    def _connect(self, url: str) -> socket.socket:
        with self._lock:
            spare = self._spare.pop(url, None)
        if spare:
            since, connection = spare
            if now() < since + SPARE_TIMEOUT:
                return connection
            connection.close()
        connection = self._dialer.connect(url)
        connection.settimeout(None)  # expire takes its place
        return connection


def fits(body: dict[str, Any], answer: object) -> bool:
    """Report whether an answer is well-formed, and belongs to the request."""
    if not isinstance(answer, dict) or not has(answer, session=int, revision=int, valid_ms=int):
        return False
    owned = answer.get("owned")
    if not (
        every(answer.get("servers") or [], str)
        and every(answer.get("offers") or [], str)
        and isinstance(answer.get("handover_ms", 0), int)
        and (owned is None or every(owned, dict))
        and all(has(grant, chain=str, token=int, **{"yield": bool}) for grant in owned or [])
    ):
        return False
    if "session" not in body:
        return bool(answer["session"] > 0)
    ahead = answer["revision"] - body["revision"]
    complete = ahead == 0 or (ahead > 0 and owned is not None)
    return bool(complete and answer["session"] == body["session"])


def has(value: dict[str, Any], **kinds: type) -> bool:
    """Report whether a JSON object has fields of these types."""
    return all(isinstance(value.get(name), kind) for name, kind in kinds.items())


def every(value: object, kind: type) -> bool:
    """Report whether a value is a list of one type."""
    return isinstance(value, list) and all(isinstance(item, kind) for item in value)
