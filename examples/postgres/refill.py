"""Puts data into a copy: an empty database, a base backup, or its own data after pg_rewind.

All of it is made in the directory "side", and then replaces "data" at once. A copy without "data"
has no position (docs/internals/rules.md#r6).
"""
import os
import shutil
import signal
import subprocess
import threading
import time
from collections.abc import Generator
from pathlib import Path

import history
from server import BIN, SETTINGS, Server, sync

# A Job is long work that yields how many seconds it can wait. Closing it cancels it.
Job = Generator[float, None, None]
SETUP = Path(__file__).with_name("setup.sql").read_text()
SEGMENT = 1 << 20  # bytes in a WAL file. A promotion copies one, and a new stream repeats one.
TURNS = threading.Semaphore(2)  # so many copies are filled at once
TEMPLATE = threading.Lock()


def run(home: Path, *command: str | Path, password: str = "") -> Job:
    """Runs a program. Its output goes to the log of the copy."""
    with open(home / "log", "a") as log:
        process = subprocess.Popen(command, stdout=log, stderr=log,
                                   env={**os.environ, "PGPASSWORD": password},
                                   stdin=subprocess.DEVNULL, start_new_session=True)
    try:
        while process.poll() is None:
            yield 0.02
    finally:
        if process.poll() is None:
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()
    if process.returncode:
        raise OSError(f"{Path(command[0]).name} has failed; see {home}/log")


def finish(job: Job) -> None:
    for seconds in job:
        time.sleep(seconds)


def fill(server: Server, *commands: list[str | Path], password: str = "") -> Job:
    """Runs commands that make "side", and replaces the data with it. The server is then stopped."""
    home = server.home
    while not TURNS.acquire(blocking=False):
        yield 0.05
    try:
        yield from run(home, "rm", "-rf", home / "side", home / "old")
        for command in commands:
            yield from run(home, *command, password=password)
    finally:
        TURNS.release()
    server.kill()
    (home / "side").rename(home / "new")
    install(home)


def install(home: Path) -> None:
    """Replaces "data" with "new", if there is one. After a crash, it goes on where it was."""
    if (home / "new").exists():
        if (home / "data").exists():
            sync(home)
            (home / "data").rename(home / "old")
        (home / "new").rename(home / "data")
        sync(home)


def create(server: Server) -> None:
    """Gives the copy an empty database, whose token is 0. initdb runs only once on a machine."""
    root, side = server.home.parent, server.home / "side"
    with TEMPLATE:
        if not (root / ".empty").exists():
            shutil.rmtree(side, ignore_errors=True)
            finish(run(server.home, BIN / "initdb", "--no-sync", "--auth=reject", "--encoding=UTF8",
                       "--data-checksums", f"--wal-segsize={SEGMENT >> 20}", "-Upostgres", side))
            (side / "postgresql.conf").write_text(SETTINGS + "exit_on_error = on\n")
            subprocess.run([BIN / "postgres", "--single", "-j", "-D", side, "postgres"],
                           input=SETUP.encode(), stdout=subprocess.DEVNULL, check=True)
            finish(run(server.home, BIN / "initdb", "--sync-only", side))
            side.rename(root / ".empty")
    finish(fill(server, ["cp", "-r", root / ".empty", side], [BIN / "initdb", "--sync-only", side]))


def backup(server: Server, conninfo: str, password: str) -> Job:
    """Copies the primary. Until that is complete, the copy keeps its data and its position."""
    yield from fill(server, [BIN / "pg_basebackup", "-d", conninfo, "-D", server.home / "side",
                             "--checkpoint=fast", "--no-manifest"], password=password)


def rewind(server: Server, conninfo: str, password: str) -> Job:
    """Undoes what the primary does not have. If that fails, the copy is left without data.

    Afterwards the server accepts no connection, and so has no position, until it has replayed all
    that the primary had.
    """
    home, side = server.home, server.home / "side"
    yield from run(home, "rm", "-rf", side)
    server.stop(2)
    # pg_rewind takes the timeline from the last checkpoint, which may be on an earlier one.
    timeline = int(server.control("Latest checkpoint's TimeLineID"))
    if timeline != len(history.switches(history.read(server.data))) + 1:
        raise OSError("there is no checkpoint on the last timeline")
    server.data.rename(side)
    sync(home)
    yield from run(home, BIN / "pg_rewind", "--no-ensure-shutdown", "-D", side,
                   "--source-server", conninfo, password=password)
    if not (side / "backup_label").exists():
        raise OSError("pg_rewind has found nothing to undo")
    side.rename(server.data)
    sync(home)
