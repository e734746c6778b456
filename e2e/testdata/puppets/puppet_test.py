"""The puppet that libraries_puppet_test.go describes. Run: asyncio|threads POOL NAME FILE"""

import asyncio
import ctypes
import os
import signal
import sys
import threading
import time

from holdfast_worker import IDLE, Worker

mode, pool, name, file = sys.argv[1:]


def say(*words):
    os.write(1, " ".join(map(str, (name, *words))).encode() + b"\n")


def begin(o):
    say("started", o.token)
    if o.key == "fail":
        raise RuntimeError("the disk is on fire")
    return o.key == "idle"


def own_in_thread(o):
    if begin(o):
        return IDLE
    o.wait()
    time.sleep(0.1)
    say("cancelled" if o.cancelled.is_set() else "yielded", o.token)


async def own_in_task(o):
    if begin(o):
        return IDLE
    try:
        await o.wait_async()
        await asyncio.sleep(0.1)
    except asyncio.CancelledError:
        say("cancelled", o.token)
        raise
    say("yielded", o.token)


def work():
    worker.owned(f"{pool}-0")
    ctypes.PyDLL(None).usleep(250_000)


def work_in_thread():
    while True:
        work()


def work_in_loop():
    work()
    asyncio.get_running_loop().call_soon(work_in_loop)


def obey(command):
    if command == "ready":
        worker.set_ready()
    elif command == "not-ready":
        worker.set_not_ready("busy")
    elif command == "load":
        worker.report_load(f"{pool}-0", 42)
    elif command == "busy":
        for _ in range(8):
            if mode == "asyncio":
                asyncio.get_running_loop().call_soon(work_in_loop)
            else:
                threading.Thread(target=work_in_thread, daemon=True).start()
    elif command == "block":
        say("blocks", 0)
        while not os.path.exists(file):
            time.sleep(0.01)
    if command in ("check", "block"):
        say("checked", worker.owned(f"{pool}-0") or 0)


def listen(call):
    def read():
        for line in open(0):
            call(obey, line.strip())

    threading.Thread(target=read, daemon=True).start()


async def main():
    listen(asyncio.get_running_loop().call_soon_threadsafe)
    await worker.run_async()


worker = Worker(
    pool,
    own_in_task if mode == "asyncio" else own_in_thread,
    name=name,
    address="127.0.0.1:1",
    zone="east",
    labels={"disk": "ssd"},
    weight=2,
    chains_max=7,
    not_ready="cold" if name == "cold" else "",
)
signal.signal(signal.SIGTERM, lambda *_: worker.stop())
if mode == "asyncio":
    asyncio.run(main())
else:
    listen(lambda function, command: function(command))
    worker.run()
