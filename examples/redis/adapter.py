"""Runs `holdfast adapter redis` with the redis.conf beside this file. See README.md.

    holdfast agent ... --adapter 'python3 adapter.py DIR HOST'
"""
import os
import sys
from pathlib import Path


def main() -> None:
    program = os.environ.get("HOLDFAST_EXECUTABLE") or "holdfast"
    settings = str(Path(__file__).absolute().with_name("redis.conf"))
    try:
        os.execvp(program, [program, "adapter", "redis", *sys.argv[1:], "--settings", settings])
    except OSError as error:
        sys.exit(f"cannot run {program}: {error.strerror}")


if __name__ == "__main__":
    main()
