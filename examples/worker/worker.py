"""A worker (docs/build/workers.md). Run: HOLDFAST_ADDR=URL,URL,... python3 worker.py POOL"""
import json
import os
import signal
import sys
import time
import uuid
from concurrent.futures import ThreadPoolExecutor, wait
from typing import Any
from urllib.request import Request, urlopen

pool, servers = sys.argv[1], os.getenv("HOLDFAST_ADDR", "http://127.0.0.1:7401").split(",")
headers = {"Authorization": "Bearer " + os.getenv("HOLDFAST_TOKEN", "")}
mine, wanted, released = (set[tuple[str, int]]() for _ in range(3))  # pairs of chain and token
until, on_silence, signals, threads = 0.0, "stop", list[float](), ThreadPoolExecutor(32)

def now() -> float:  # a clock that also runs while the machine sleeps, on Linux or macOS
    return time.clock_gettime(getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC_RAW))

def sync(server: str, pause: float, body: dict[str, Any]) -> Any:  # it may hang, so use a thread
    time.sleep(pause)
    url = f"{server if '://' in server else 'http://' + server}/v1/pools/{pool}/sync"
    return json.load(urlopen(Request(url, json.dumps(body).encode(), headers), timeout=2))

def act(valid: bool) -> None:  # without a valid answer, nothing starts
    for chain, token in mine - wanted if valid or on_silence == "continue" else set(mine):
        print("stopped", chain, flush=True)  # stop your work here
        mine.remove((chain, token))
        released.add((chain, token))
    for chain, token in wanted - mine - released if valid else ():
        print("started", chain, "with token", token, flush=True)  # start it, in another thread
        mine.add((chain, token))

for number in signal.SIGTERM, signal.SIGINT:
    signal.signal(number, lambda *_: signals.append(now()))
while not signals:  # once for each session
    me, pause = {"process": str(uuid.uuid4()), "wait_ms": 500}, 0.0
    while not signals or now() < signals[0] + 5:  # hand over, but do not wait for ever
        asked, sent, pairs = now(), set(released), [{"chain": c, "token": t} for c, t in released]
        body = {**me, "released": pairs, "stopping": bool(signals)}
        request = threads.submit(sync, servers[0], pause, body)
        while not wait([request], 0.02).done and now() < asked + 1.5:
            act(now() < until)
        try:
            answer = request.result(0)  # if it is overdue, it is never read
        except Exception as error:
            if getattr(error, "code", 0) == 410:  # the session has ended
                break
            print(servers[0], repr(error), file=sys.stderr)
            servers, pause = servers[1:] + servers[:1], 0.2
            continue
        me.update(session=answer["session"], revision=answer["revision"])
        until, on_silence, pause = asked + answer["valid_ms"] / 1000, answer["on_silence"], 0
        if answer["owned"] is not None:
            wanted = {(o["chain"], o["token"]) for o in answer["owned"]}
            released |= {(o["chain"], o["token"]) for o in answer["owned"] if o["yield"]}
        wanted, released = wanted - released, released - sent
        act(now() < until)
    wanted.clear()
    act(False)
