"""Tells whether one copy can follow another, by their timeline history files.

Such a file has a line for each promotion, with the LSN at which the new timeline began. Two copies
that were promoted in turn can write the very same line, so each primary adds its token as a
comment. PostgreSQL hands the file to replicas, and keeps the comments in later timelines.
"""
from pathlib import Path

from server import sync, write


def newest(data: Path) -> Path | None:
    return max(data.glob("pg_wal/*.history"), default=None)


def read(data: Path) -> str:
    file = newest(data)
    return file.read_text() if file else ""


def switches(history: str) -> list[int]:
    """Returns the LSN of each promotion."""
    lsns = (line.split()[1].split("/") for line in history.splitlines() if line[:1].isdigit())
    return [int(high, 16) << 32 | int(low, 16) for high, low in lsns]


def sign(data: Path, token: int) -> None:
    """Adds the token to the timeline that has just begun. No replica may have connected yet."""
    file = newest(data)
    assert file
    write(file, f"{file.read_text()}# token {token}\n", durable=True)


def unreached(data: Path, lsn: int) -> bool:
    """Reports whether a copy that ends at lsn knows of a timeline of which it has nothing."""
    return any(lsn <= switch for switch in switches(read(data)))


def forget(data: Path) -> None:
    """Removes the newest timeline. Its first segment only repeats the end of the one before."""
    file = newest(data)
    assert file
    for segment in data.glob(f"pg_wal/{file.stem}{'?' * 16}"):
        segment.unlink()
    sync(file.parent)
    file.unlink()
    sync(file.parent)


def shared(mine: str, theirs: str) -> int | None:
    """Returns the LSN up to which the other history has my timeline, or None if it does not."""
    if not mine.rstrip().rpartition("\n")[2].startswith("# token") or not theirs.startswith(mine):
        return None
    return [*switches(theirs[len(mine):]), 1 << 64][0]
