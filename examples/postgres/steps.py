"""Carries out the steps of one copy, in a thread of its own."""
import hashlib
import hmac
import random
import re
import shutil
import signal
import socket
import sys
import threading
import time
from collections.abc import Generator
from contextlib import closing, suppress
from pathlib import Path
from typing import Any

import history
import refill
from server import PASSWORD, SECRET, Links, Refused, Server, busy, connect, send, sync, write

Json = dict[str, Any]
PORTS = threading.Lock()


def login(step: Json, node: str) -> tuple[str, str]:
    """Returns a user and a password that hold for one replica, chain and token."""
    digest = hashlib.sha256(f"{node}/{step['id']}".encode()).hexdigest()
    user = f"r{step['token']}_{re.sub('[^a-z0-9]', '_', node.lower())[:20]}_{digest[:16]}"
    return user, hmac.new(SECRET.encode(), user.encode(), "sha256").hexdigest()


def ask(conninfo: str, query: str) -> Generator[float, None, Any]:
    """Runs a query on the primary, as soon as that has attached this copy."""
    began = time.monotonic()
    while True:
        with suppress(Refused), closing(connect(conninfo + " tcp_user_timeout=2000")) as db:
            while busy(db):
                yield 0
            cursor = db.cursor()
            cursor.execute(query)
            while busy(db):
                yield 0
            return cursor.fetchone() if cursor.description else None
        yield 0.02 + min(0.5, (time.monotonic() - began) / 10)


class Copy:
    def __init__(self, chain: str, home: Path, node: str, host: str) -> None:
        self.state: Json = {"chain": chain, "id": home.name, "step": 0}
        self.step = self.state  # the newest one
        self.node, self.server = node, Server(home, host)
        self.leads: int | None = None  # the token with which it was promoted; 0: that has failed
        self.follows: int | None = None  # the token for which it was last a replica
        self.job: refill.Job | None = None
        self.failure: Exception | None = None  # of the last job, for the next step to report
        self.wake, self.thread = threading.Event(), threading.Thread()

    def offer(self, step: Json) -> None:
        if step["step"] != self.step["step"]:
            if self.step.get("serve") and not step["serve"]:
                self.server.deadline = 0  # a step that hangs must not delay this one
            self.step = step
            self.wake.set()
        if self.step["step"] != self.state["step"] and not self.thread.is_alive():
            self.thread = threading.Thread(target=self.work, daemon=True)
            self.thread.start()

    def work(self) -> None:
        """Does each new step, and goes on with the job in between."""
        while True:
            self.wake.clear()
            step = self.step
            if step["step"] != self.state["step"]:
                try:
                    result = self.do(step)
                except Exception as error:
                    result = {"error": " ".join(str(error).split()) or repr(error)}
                self.state = {key: step[key] for key in ("chain", "id", "step")} | result
                if result.get("role") == "dropped":
                    return
            self.server.deadline, seconds = time.monotonic() + 2, None
            try:
                seconds = next(self.job) if self.job else None
            except StopIteration:
                self.job = None
            except Exception as error:
                self.job, self.failure = None, error
            self.wake.wait(seconds)

    def do(self, step: Json) -> Json:
        server, role = self.server, step["role"]
        if server.open and not step["serve"]:
            self.lock_out()
        server.deadline = time.monotonic() + 2
        if role != "replica" or step["token"] != self.follows:
            self.cancel()
        if role == "dropped":
            server.kill()
            with suppress(FileNotFoundError):  # first the data, at once: a part of it is no copy
                shutil.rmtree(server.home / "old", ignore_errors=True)
                server.data.rename(server.home / "old")
            with suppress(FileNotFoundError):
                shutil.rmtree(server.home)
            return {"role": "dropped"}
        if not (server.running() and server.data.exists()) and (server.process or not self.job):
            self.start(step)
        if role == "primary" and step["promote"] and self.leads != step["token"]:
            self.promote(step)
        if role == "primary" and self.leads == step["token"]:
            state = self.lead(step)
        elif role == "replica":
            state = self.follow(step)
        else:
            state = {"role": "sealed", "position": self.seal()}
        return state | {"address": f"{server.host}:{server.port}"}

    def log(self, text: str) -> None:
        print(f"{self.state['chain']}: {text}", file=sys.stderr)

    def cancel(self) -> None:
        if self.job:
            self.job.close()
        self.job = self.follows = self.failure = None

    def lock_out(self) -> None:
        server = self.server
        server.deadline = time.monotonic() + 0.5
        try:
            server.link(Links(replicas=(server.links or Links()).replicas))
        except Exception as error:
            self.log(f"killing the server, because clients may still be in: {error}")
            server.kill()

    def start(self, step: Json) -> None:
        """Starts the server, if there is data. Only a copy that is no member may begin empty."""
        server, home = self.server, self.server.home
        self.cancel()
        if server.process:
            server.kill()
        self.leads, server.acks = None, step["acks"]
        if not (home / "chain").exists():
            home.mkdir(parents=True, exist_ok=True)
            write(home / "chain", step["chain"], durable=True)
            sync(home.parent)
        server.port = int(step["labels"].get("port") or self.free_port())
        refill.install(home)
        forced = step["promote"] and not step["from"]  # by an operator
        if not server.data.exists() and (forced or not step["member"]):
            refill.create(server)
        if server.data.exists():
            server.start()
            server.deadline = time.monotonic() + 2

    def free_port(self) -> str:
        """Returns the port of a copy without a label. Outgoing connections get higher ones."""
        file = self.server.home / "port"
        with PORTS:
            while not file.exists():
                port = str(random.randrange(20000, 32768))
                if all(f.read_text() != port for f in file.parent.parent.glob("*/port")):
                    with socket.socket() as probe:
                        probe.settimeout(1)
                        if probe.connect_ex((self.server.host, int(port))):
                            write(file, port, durable=True)
        return file.read_text()

    def position(self) -> Json:
        token, lsn = self.server.sql(
            "SELECT token, CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() "
            "ELSE pg_current_wal_flush_lsn() END - '0/0' FROM holdfast.token")[0]
        return {"token": int(token), "offset": int(lsn) if token else 0}

    def seal(self) -> Json | None:
        """Makes the copy neither lead nor follow, and returns its position if it has one."""
        server = self.server
        if not server.running():
            return None
        if self.leads is not None:
            server.stop(2)
            server.start()
            self.leads = None
        if not server.sealed:
            if server.links != Links() and not server.answers():
                server.start()  # that ends its source, too
            try:
                server.until("postgres to start", server.answers)
            except TimeoutError:
                if server.answers():
                    raise
                return None
            server.link(Links())
            lsn = self.replay()
            # It has followed a promotion, and got nothing of it. That timeline must be no ancestor
            # of one that begins here, and its unfinished first segment may hide older WAL.
            if history.unreached(server.data, lsn):
                server.stop(2)
                history.forget(server.data)
                server.start()
                return self.seal()
            server.sealed = True
        return self.position()

    def replay(self) -> int:
        """Returns the end of the WAL of a standby without a source, once it has replayed it all.

        The received LSN cannot tell: it falls back at a restart, and may be inside of a record.
        """
        server = self.server
        startup = "FROM pg_stat_activity WHERE backend_type = 'startup'"
        idle = (f"SELECT wait_event = 'RecoveryRetrieveRetryInterval' "
                f"AND NOT EXISTS (SELECT FROM pg_stat_wal_receiver) {startup}")
        send(server.value(f"SELECT pid, pg_wal_replay_resume() {startup}"), signal.SIGHUP)
        server.until("the replay", lambda: server.value(idle))
        # It also waits when a stream breaks, with WAL left. After a pause, it looks again.
        server.sql("SELECT pg_wal_replay_pause()")
        server.until("the replay", lambda: server.value("SELECT pg_get_wal_replay_pause_state()")
                     == "paused")
        server.sql("SELECT pg_wal_replay_resume()")
        server.until("the replay", lambda: server.value(idle))
        return int(server.value("SELECT pg_last_wal_replay_lsn() - '0/0'"))

    def promote(self, step: Json) -> None:
        server = self.server
        position = self.seal()
        if not position or step["from"] not in (None, position):
            return
        self.leads, server.sealed, server.deadline = 0, False, time.monotonic() + 10
        server.sql("SELECT pg_promote(false)")
        server.until("the promotion", lambda: not server.value("SELECT pg_is_in_recovery()"))
        history.sign(server.data, step["token"])
        old = server.sql("SELECT member::regrole FROM pg_auth_members "
                         "WHERE roleid = 'replicas'::regrole")
        drops = "".join(f"DROP ROLE {user};" for user, in old)
        server.sql(f"UPDATE holdfast.token SET token = %s; ALTER ROLE app PASSWORD %s; {drops}",
                   step["token"], PASSWORD or None)
        self.leads = step["token"]

    def lead(self, step: Json) -> Json:
        server = self.server
        if server.paused():  # sessions go on, but no new one begins
            raise OSError("the postmaster is paused")
        logins = {node: login(step, node) for node in step["attach"] or []}
        links = Links("", frozenset(user for user, _ in logins.values()), clients=step["serve"])
        if links != server.links:
            for user, password in logins.values():
                if not server.value("SELECT to_regrole(%s)", user):
                    server.sql(f"CREATE ROLE {user} LOGIN REPLICATION IN ROLE replicas PASSWORD %s",
                               password)
            server.link(links)
        flushed = dict(server.sql("SELECT application_name, flush_lsn - '0/0' "
                                  "FROM pg_stat_replication ORDER BY 2 NULLS FIRST"))
        confirmed = {node: int(flushed[user]) for node, (user, _) in logins.items()
                     if flushed.get(user)}
        return {"role": "primary", "position": self.position(), "confirmed": confirmed}

    def follow(self, step: Json) -> Json:
        server = self.server
        if self.follows != step["token"]:
            self.seal()
            self.follows = step["token"]
        failure, self.failure = self.failure, None
        position = self.position() if server.answers() else None
        if not self.job and not (position and server.sql(
                "SELECT 1 FROM pg_stat_wal_receiver WHERE status = 'streaming'")):
            self.job = self.catch_up(step)
        if failure:
            raise failure
        return {"role": "replica", "position": position}

    def catch_up(self, step: Json) -> refill.Job:
        """Makes the copy stream from the primary, but never onto WAL that the primary lacks."""
        server, (user, password) = self.server, login(step, self.node)
        host, port = step["primary"].rsplit(":", 1)
        conninfo = f"host={host} port={port} user={user} dbname=postgres sslmode=disable"
        admitted = f"{conninfo} password={password}"
        source = f"{admitted} application_name={user}"  # only this name counts towards acks

        # A server that starts has no position yet. One whose rewind lost its source never gets one.
        if server.running() and not server.answers() and (
                server.links != Links() or server.control("Backup start location") == "0/0"):
            patience = time.monotonic() + 60
            while not server.answers() and time.monotonic() < patience:
                yield 0.1
        theirs, first = yield from ask(admitted, r"""
            SELECT pg_read_binary_file('pg_wal/' || max(f) FILTER (WHERE f LIKE '%.history')),
                min(substr(f, 9)) FILTER (WHERE length(f) = 24)
            FROM pg_ls_dir('pg_wal', false, false) f""")
        oldest = int(first[:8], 16) << 32 | int(first[8:], 16) * refill.SEGMENT

        position = None
        if server.answers():
            position = self.position() if server.links == Links(source) else self.seal()
        shared = history.shared(history.read(server.data), bytes(theirs).decode())
        if position and shared and oldest <= min(position["offset"], shared):
            if position["offset"] <= shared:
                return server.link(Links(source))
            self.log("rewinding, because the primary lacks its last writes")
            yield from ask(admitted, "CHECKPOINT")  # until then, it seems to be on the old timeline
            try:
                yield from refill.rewind(server, conninfo, password)
                return server.start(source)
            except OSError as error:
                self.log(f"cannot rewind: {error}")
                if server.data.exists():
                    server.start()
        self.seal()  # it must confirm nothing that the backup lacks
        self.log("copying the primary")
        yield from refill.backup(server, conninfo, password)
        server.start(source)
        yield from refill.run(server.home, "rm", "-rf", server.home / "old")
