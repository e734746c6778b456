"""Runs the built-in PostgreSQL adapter with the settings in this directory.

    holdfast agent ... --adapter 'python3 adapter.py DIR HOST'
"""
import os
import sys
from pathlib import Path


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    program = os.environ.get("HOLDFAST_EXECUTABLE") or "holdfast"
    settings = str(Path(__file__).resolve().with_name("postgresql.conf"))
    try:
        os.execvp(program, [program, "adapter", "postgres", *sys.argv[1:], "--settings", settings])
    except OSError as error:
        sys.exit(f"cannot run {program}: {error.strerror}")


if __name__ == "__main__":
    main()
