"""A worker (docs/build/libraries.md). Run: HOLDFAST_ADDR=URL,URL,... python3 worker.py POOL"""

import asyncio
import signal
import sys
from pathlib import Path

# In a checkout, the library need not be installed.
sys.path.insert(0, str(Path(__file__).resolve().parent / "../../worker/python"))
from holdfast_worker import JoinError, Ownership, Worker


async def own(o: Ownership) -> None:
    print("started", o.chain, "with token", o.token, flush=True)
    try:
        await o.wait_async()  # do your work here, until the chain moves
    finally:
        print("stopped", o.chain, flush=True)


if len(sys.argv) < 2:
    sys.exit("usage: worker.py POOL")
try:
    worker = Worker(sys.argv[1], own)
    for number in signal.SIGTERM, signal.SIGINT:
        signal.signal(number, lambda *_: worker.stop())
    asyncio.run(worker.run_async())
except (ValueError, JoinError) as error:
    sys.exit(str(error))
