"""Measures which calls that keep Python's interpreter lock cost a worker its chain.

It needs a new `holdfast dev`, and `holdfast` in PATH. Each case has a process and a pool of its
own. All cases run at once, because their calls sleep and need no processor.
See "Long calls in Python" in docs/internals/benchmarks.md.
"""

import asyncio
import ctypes
import multiprocessing
import subprocess
import threading
import time
from typing import NamedTuple, Optional

from holdfast_worker import Ownership, Worker

LENGTH = 60  # seconds for which the calls go on


class Case(NamedTuple):
    callers: int
    kind: str  # "threads" or "tasks"
    checks: bool  # the callers check the ownership between their calls
    seconds: float  # of one call


CASES = [
    Case(8, "threads", True, 2),
    Case(64, "threads", True, 0.25),
    Case(8, "tasks", True, 0.5),
    Case(1, "threads", False, 0.5),
    Case(2, "threads", False, 0.25),
    Case(8, "threads", False, 0.05),
]


class Trial:
    """A worker with one chain, in a process that makes the calls of a case."""

    def __init__(self, pool: str, case: Case) -> None:
        self.pool = pool
        self.chain = f"{pool}-0"
        self.case = case
        self.end = 0.0

    def call(self, worker: Worker) -> None:
        if self.case.checks:
            worker.owned(self.chain)
        # Unlike CDLL, PyDLL keeps the interpreter lock during the call.
        ctypes.PyDLL(None).usleep(int(self.case.seconds * 1e6))

    def with_threads(self) -> bool:
        """Reports whether the worker still has its first ownership after the calls."""

        def own(o: Ownership) -> None:
            o.wait()

        def call_until_end() -> None:
            while time.monotonic() < self.end:
                self.call(worker)

        worker = Worker(self.pool, own)
        threading.Thread(target=worker.run, daemon=True).start()
        token: Optional[int] = None
        while token is None:
            time.sleep(0.1)
            token = worker.owned(self.chain)
        self.end = time.monotonic() + LENGTH
        threads = [threading.Thread(target=call_until_end) for _ in range(self.case.callers)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        return worker.owned(self.chain) == token

    async def with_tasks(self) -> bool:
        """Does the same as with_threads, in an event loop."""

        async def own(o: Ownership) -> None:
            await o.wait_async()

        async def call_until_end() -> None:
            while time.monotonic() < self.end:
                self.call(worker)
                await asyncio.sleep(0)

        worker = Worker(self.pool, own)
        running = asyncio.create_task(worker.run_async())
        token: Optional[int] = None
        while token is None:
            await asyncio.sleep(0.1)
            token = worker.owned(self.chain)
        self.end = time.monotonic() + LENGTH
        await asyncio.gather(*(call_until_end() for _ in range(self.case.callers)))
        kept = worker.owned(self.chain) == token
        worker.stop()
        await running
        return kept


def keeps_chain(number: int, case: Case) -> bool:
    pool = f"calls{number}"
    create = ["holdfast", "pool", "create", pool, "--slots", "1"]
    subprocess.run(create, check=True, stdout=subprocess.DEVNULL)
    trial = Trial(pool, case)
    if case.kind == "tasks":
        return asyncio.run(trial.with_tasks())
    return trial.with_threads()


def main() -> None:
    with multiprocessing.Pool(len(CASES), maxtasksperchild=1) as processes:
        results = processes.starmap(keeps_chain, enumerate(CASES), chunksize=1)
    for case, kept in zip(CASES, results):
        checks = "with checks" if case.checks else "without checks"
        verdict = "kept" if kept else "lost"
        print(f"{case.callers} {case.kind}, {checks}, calls of {case.seconds} s: {verdict}")


if __name__ == "__main__":
    main()
