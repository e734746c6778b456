"""Opens connections with the authorities that a file has now, and tells refusals from outages."""

from __future__ import annotations

import base64
import contextlib
import logging
import math
import os
import re
import socket
import ssl
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

from ._clock import now
from ._keeper import Log

CONNECT_TIMEOUT = 3.0


class Dialer:
    """Connects to servers. It reads the file of the CA again for each connection with TLS."""

    def __init__(self, ca: str, log: Log) -> None:
        self.optional: set[str] = set()  # https URLs that may turn out to have no TLS
        self._ca = ca
        self._log = log
        self._context: ssl.SSLContext | None = None
        self._text: bytes | None = None  # from which the context was made
        self._trouble = ""  # with the file, as last logged
        self._warned: set[str] = set()  # URLs without TLS, until a handshake succeeds there
        self._reached: dict[str, str] = {}  # the IP address of each URL's last connection
        self._failed: dict[str, float] = {}  # when each IP address last failed

    def load(self) -> None:
        """Read the file. If it is of no use, raise ValueError and keep the last authorities."""
        path = self._ca or os.getenv("SSL_CERT_FILE", "")
        if not path or (self._context and os.path.exists(path) and not os.path.isfile(path)):
            return  # a pipe can be read only once
        try:
            text = Path(path).read_bytes().replace(b"\0", b"")  # what UTF-16 adds to ASCII
            if text != self._text:
                self._context = self._parse(text)
                self._text = text
        except (OSError, ValueError) as error:
            if self._ca:  # like OpenSSL, it is silent about a bad SSL_CERT_FILE
                raise ValueError(f"ca (HOLDFAST_CACERT): cannot use {path}: {error}") from None

    def connect(self, url: str) -> socket.socket:
        """Return a connection that has a timeout."""
        parts = urlsplit(url)
        host = parts.hostname or ""
        if parts.scheme == "http":
            return self._open(url, host, parts.port or 80)
        port = parts.port or 443
        with self._open(url, host, port) as raw:  # a handshake takes its descriptor over
            context = self._present_context()
            try:
                secured = context.wrap_socket(raw, server_hostname=host)
            except (ssl.SSLCertVerificationError, ssl.SSLEOFError):
                raise
            except ssl.SSLError:
                if not answers_in_http(self._open(url, host, port), host, context):
                    raise
            else:
                self._warned.discard(url)
                return secured
        if url not in self.optional:
            raise NoTLSError("the server does not use TLS: write its address as http://")
        if url not in self._warned:
            self._warned.add(url)
            self._log(
                logging.WARNING,
                f"{parts.netloc} has no TLS although a CA is set, so requests and their token "
                "travel in clear: write https:// to forbid that, or http:// to allow it",
            )
        return self._open(url, host, port)

    def avoid(self, url: str) -> None:
        """Make later connections prefer the other addresses of a server's name."""
        if url in self._reached:
            self._failed[self._reached[url]] = now()

    def _open(self, url: str, host: str, port: int) -> socket.socket:
        found = socket.getaddrinfo(host, port, 0, socket.SOCK_STREAM)
        usual = found[0][0]  # the other IP version may have no route, which would cost a timeout
        found = sorted(found, key=lambda a: (a[0] != usual, self._failed.get(str(a[4][0]), 0.0)))
        failure = OSError()
        for family, _, _, _, address in found:
            self._reached[url] = str(address[0])
            try:
                return connect_plain(family, address)
            except OSError as error:
                self._failed[str(address[0])] = now()
                failure = error
        raise failure

    def _parse(self, text: bytes) -> ssl.SSLContext:
        """Return a context for the certificates of a file, however an editor saved it."""
        blocks = re.findall(rb"-----BEGIN CERTIFICATE-----([^-]+)-----END CERTIFICATE-----", text)
        if not blocks:
            raise ValueError("it has no certificate in PEM format")
        if self._text and text.rfind(b"-----BEGIN CERT") > text.rfind(b"-----END CERTIFICATE-----"):
            raise ValueError("its last certificate is incomplete")
        if not self._ca:
            return ssl.create_default_context()
        return ssl.create_default_context(cadata=b"".join(map(base64.b64decode, blocks)))

    def _present_context(self) -> ssl.SSLContext:
        try:
            self.load()
            self._trouble = ""
        except ValueError as error:
            if str(error) != self._trouble:
                self._trouble = str(error)
                self._log(logging.WARNING, f"{error}; keeping what it had before")
        if self._ca:
            return self._context or ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)  # which trusts nobody
        self._context = self._context or ssl.create_default_context()
        return self._context


class NoTLSError(OSError):
    """A server with https:// has answered in plain HTTP."""


def connect_plain(family: int, address: tuple[Any, ...]) -> socket.socket:
    """Return a TCP connection that sends at once."""
    connection = socket.socket(family, socket.SOCK_STREAM)
    try:
        connection.settimeout(CONNECT_TIMEOUT)
        connection.connect(address)
    except OSError:
        connection.close()
        raise
    with contextlib.suppress(OSError):  # it only saves time
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return connection


def answers_in_http(connection: socket.socket, host: str, context: ssl.SSLContext) -> bool:
    """Report whether a server answers a TLS hello in HTTP. OpenSSL's errors do not tell."""
    hello = ssl.MemoryBIO()
    with contextlib.suppress(ssl.SSLWantReadError):
        context.wrap_bio(ssl.MemoryBIO(), hello, server_hostname=host).do_handshake()
    with connection, connection.makefile("rb") as answer:
        connection.sendall(hello.read())
        return answer.read(5) == b"HTTP/"


class Refusals:
    """Follows what the configured servers say to the credentials, as internal/sys/trust does.

    The worker counts as refused if all have been tried since the last one accepted it, and at
    least half of them refuse. The others may be down.
    """

    def __init__(self, servers: list[str]) -> None:
        self.since = math.inf  # when it began to count as refused
        self.why = ""
        self._servers = set(servers)
        self._last: dict[str, bool] = {}  # whether it has refused, as opposed to being silent

    def accepted(self) -> None:
        """Record an answer that is no refusal, from any server."""
        self._last.clear()
        self.since = math.inf

    def failed(self, server: str, why: str) -> None:
        """Record why a server has refused the worker or, with "", that it has not answered."""
        if server not in self._servers:
            return  # a fallback is not asked regularly, so its refusal would stay on record
        self._last[server] = bool(why)
        self.why = why or self.why
        count = len(self._servers)
        refused = len(self._last) == count and 2 * sum(self._last.values()) >= count
        self.since = min(self.since, now()) if refused else math.inf
