"""One PostgreSQL server: its processes, its settings, and who may connect to it."""
import os
import pwd
import select
import signal
import subprocess
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import psycopg2  # type: ignore[import-untyped, import-not-found, unused-ignore]

BIN = Path(os.environ.get("POSTGRES_BIN") or max(
    Path("/usr/lib/postgresql").glob("*/bin"), default="/usr/bin")).resolve()
PASSWORD, SECRET = os.environ.get("POSTGRES_PASSWORD", ""), os.environ.get("POSTGRES_SECRET", "")
SETTINGS = Path(__file__).with_name("postgresql.conf").read_text()
Refused = psycopg2.OperationalError  # unlike a TimeoutError, which a paused server causes


def connect(conninfo: str) -> Any:
    """Begins a connection that never blocks. Its search path has nothing that clients made."""
    return psycopg2.connect(conninfo, dbname="postgres", async_=True, gssencmode="disable",
                            options="-c search_path=pg_catalog -c synchronous_commit=local")


def busy(db: Any) -> bool:
    """Waits up to 20 ms for a connection or its query, and reports whether that goes on."""
    state = db.poll()
    if state == psycopg2.extensions.POLL_OK:
        return False
    poll = select.poll()
    poll.register(db, select.POLLIN if state == psycopg2.extensions.POLL_READ else select.POLLOUT)
    poll.poll(20)
    return True


def write(file: Path, text: str, durable: bool = False) -> None:
    """Replaces a file atomically."""
    new = file.with_suffix(".new")
    new.write_text(text)
    if durable:
        sync(new)
    new.rename(file)
    if durable:
        sync(file.parent)


def sync(path: Path) -> None:
    fd = os.open(path, os.O_RDONLY)
    try:
        os.fsync(fd)
    finally:
        os.close(fd)


def send(pid: int, number: int) -> bool:
    """Sends a signal, and reports whether the process exists."""
    with suppress(ProcessLookupError):
        os.kill(pid, number)
        return True
    return False


@dataclass(frozen=True)
class Links:
    """Whom a server talks to. The default is nobody."""
    source: str = ""                        # conninfo of the primary that it follows
    replicas: frozenset[str] = frozenset()  # logins that may connect, and whose answers count
    clients: bool = False


class Server:
    def __init__(self, home: Path, host: str) -> None:
        self.home, self.data, self.host = home, home / "data", host
        self.port = self.acks = self.version = 0
        self.deadline = 0.0  # at which every wait for the server fails
        self.process: subprocess.Popen[bytes] | None = None
        self.links: Links | None = None  # None: a change has not been confirmed
        self.open = False  # clients may be in
        self.sealed = False  # it has no source, and has replayed all that it has
        self.db: Any = None

    def check(self, what: str) -> None:
        if not self.running():
            raise OSError(f"postgres has ended; see {self.home}/log")
        if time.monotonic() > self.deadline:
            raise TimeoutError(f"timed out waiting for {what}")

    def until(self, what: str, done: Callable[[], object]) -> None:
        began = time.monotonic()
        while not done():
            self.check(what)
            time.sleep(0.002 + min(0.1, (time.monotonic() - began) / 5))

    def sql(self, query: str, *args: object) -> Any:
        """Runs a query as the superuser, and returns its rows."""
        try:
            if not self.db:
                self.db = connect(f"host=@holdfast-{self.host} port={self.port} user=postgres")
            while busy(self.db):
                self.check("a connection to postgres")
            cursor = self.db.cursor()
            cursor.execute(query, args or None)
            while busy(self.db):
                self.check("an answer of postgres")
            return cursor.fetchall() if cursor.description else []
        except Exception:
            self.disconnect()
            raise

    def value(self, query: str, *args: object) -> Any:
        return self.sql(query, *args)[0][0]

    def disconnect(self) -> None:
        if self.db:
            self.db.close()
        self.db = None

    def answers(self) -> bool:
        """Reports whether the server accepts connections. It does once its data is consistent."""
        with suppress(Refused):
            return self.running() and bool(self.db or self.sql("SELECT 1"))
        return False

    def running(self) -> bool:
        return self.process is not None and self.process.poll() is None

    def paused(self) -> bool:
        assert self.process
        return ") T " in Path(f"/proc/{self.process.pid}/stat").read_text()

    def control(self, field: str) -> str:
        """Returns a field of the control file, which needs no running server."""
        text = subprocess.check_output([BIN / "pg_controldata", self.data], text=True)
        return text.split(field + ":")[1].split()[0]

    def pids(self) -> set[int]:
        """Returns all processes of the server, also those of an earlier one."""
        found = set()
        for pid in filter(str.isdigit, os.listdir("/proc")):
            with suppress(OSError):
                if (os.readlink(f"/proc/{pid}/cwd").removesuffix(" (deleted)") == str(self.data)
                        and Path(f"/proc/{pid}/comm").read_text() == "postgres\n"):
                    found.add(int(pid))
        return found

    def configure(self, links: Links) -> None:
        """Writes the settings. They are outside of the data, so that no other copy gets them."""
        self.links, self.sealed, self.version = None, False, self.version + 1
        self.open |= links.clients
        # "nobody" keeps the list from being empty, which would confirm commits without a replica.
        names = ",".join(["nobody", *sorted(links.replicas)])
        home = str(self.home).replace("\\", "\\\\").replace("'", "''")
        method = "scram-sha-256" if PASSWORD else "trust"
        write(self.home / "ident.conf", f'adapter "{pwd.getpwuid(os.getuid()).pw_name}" postgres\n')
        write(self.home / "hba.conf", "local all postgres peer map=adapter\n"
              f"host postgres,replication {names} all scram-sha-256\n"
              f"host postgres app all {method if links.clients else 'reject'}\n")
        write(self.home / "postgresql.conf", f"""{SETTINGS}
            listen_addresses = '{self.host}'
            port = {self.port}
            unix_socket_directories = '@holdfast-{self.host}'
            hba_file = '{home}/hba.conf'
            ident_file = '{home}/ident.conf'
            restart_after_crash = off  # it would come back as a primary
            synchronous_standby_names = '{f"ANY {self.acks} ({names})" if self.acks else ""}'
            primary_conninfo = '{links.source}'
            wal_retrieve_retry_interval = {"500ms" if links.source else "1h"}
            holdfast.version = {self.version}
            """)

    def start(self, source: str = "") -> None:
        """Starts a standby that lets nobody in (docs/internals/rules.md#r4)."""
        self.kill()
        self.configure(Links(source))
        (self.data / "postmaster.pid").unlink(missing_ok=True)
        (self.data / "standby.signal").touch()
        with open(self.home / "log", "a") as log:
            self.process = subprocess.Popen(
                [BIN / "postgres", "-D", self.data, f"--config-file={self.home}/postgresql.conf"],
                cwd=self.data, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self.links = Links(source)

    def link(self, links: Links) -> None:
        """Changes whom the server talks to. When it returns, all others are disconnected."""
        old = self.links
        if links == old:
            return
        assert self.process
        self.until("postgres to start", self.answers)
        self.configure(links)
        self.process.send_signal(signal.SIGHUP)
        # The postmaster passes the signal on, and forks nothing until it has read hba.conf.
        self.until("postgres to reload", lambda: self.value("SHOW holdfast.version")
                   == str(self.version))
        if not old or old.replicas - links.replicas or old.clients > links.clients:
            self.evict(["postgres", *links.replicas, *["app"] * links.clients])
        self.links, self.open = links, links.clients

    def evict(self, logins: list[str]) -> None:
        """Ends all sessions but those of logins. A commit that waits for replicas gets no answer.

        pg_terminate_backend would miss a session that has not logged in yet, and still could.
        """
        assert self.process
        pids = self.pids() - {self.process.pid}
        pids -= {pid for pid, in self.sql(
            "SELECT pid FROM pg_stat_activity WHERE usesysid IS NULL OR usename = ANY(%s)", logins)}
        self.end(pids)

    def end(self, pids: set[int]) -> None:
        """Ends sessions. One whose peer does not read its last message needs a second signal."""
        self.until("sessions to end", lambda: not [p for p in pids if send(p, signal.SIGTERM)])

    def stop(self, seconds: float) -> None:
        """Shuts the server down, and kills it if that takes longer than seconds.

        A primary sends its last checkpoint to the replicas, and so can follow one without a rewind.
        """
        with suppress(OSError, psycopg2.Error):
            self.deadline = time.monotonic() + seconds
            assert self.process
            # A replica that has stopped reading would hold up the checkpoint.
            self.end({pid for pid, in self.sql("SELECT pid FROM pg_stat_replication WHERE "
                                               "pg_current_wal_flush_lsn() - flush_lsn > 65536")})
            pid = self.value("SELECT pid FROM pg_stat_activity WHERE backend_type = 'checkpointer'")
            self.process.send_signal(signal.SIGINT)
            self.until("the checkpoint", lambda: not send(pid, 0))
            self.deadline = time.monotonic() + 0.1
            self.until("the replicas", lambda: not self.running())
        self.kill()
        self.deadline = time.monotonic() + seconds

    def kill(self) -> None:
        """Kills all processes of the server. Its sessions could outlive the postmaster."""
        self.disconnect()
        if self.process:
            self.process.kill()
            self.process.wait()
        while pids := self.pids():
            for pid in pids:
                send(pid, signal.SIGKILL)
            time.sleep(0.005)
        self.process, self.links, self.open = None, None, False
