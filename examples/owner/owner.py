"""Acts alone for the chains that its node owns. Its agent starts it (Python 3.7 or later):

    holdfast agent --data-dir data --bootstrap-expect 1 --service 'python3 examples/owner/owner.py'
    holdfast chain create room-1 --owned --desired 1
"""
from __future__ import annotations

import json
import os
import ssl
import sys
import time
import urllib.error
import urllib.request
import uuid
from concurrent.futures import ThreadPoolExecutor, wait
from typing import Any

URL = "{HOLDFAST_ADDR}/v1/nodes/{HOLDFAST_NODE_ID}/ownership".format(**os.environ)
TLS = ssl.create_default_context(cafile=os.environ.get("HOLDFAST_CACERT"))
PROCESS = str(uuid.uuid4())  # a new one for each start
TICK = 0.02  # seconds between two looks at the clock
MARGIN = 0.25  # seconds that it may take to notice the end of the lease and to stop


def now() -> float:
    """Reads a clock that also runs while the machine sleeps, unlike time.monotonic."""
    if sys.platform == "darwin":
        return time.clock_gettime(time.CLOCK_MONOTONIC_RAW)
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def ask(last: dict[str, Any]) -> dict[str, Any]:
    """Returns the next answer, with the time at which to stop. It may take any time."""
    released = [{"chain": o["chain"], "token": o["token"]} for o in last["owned"] if o["yield"]]
    body = json.dumps({"process": PROCESS, "released": released}).encode()
    headers = {"Authorization": "Bearer " + os.environ.get("HOLDFAST_TOKEN", "")}
    asked = now()
    wait_ms = max(10, min(500, int((last["until"] - asked) * 250)))  # a quarter of what is left
    url = f"{URL}?revision={last['revision']}&wait={wait_ms}ms"
    request = urllib.request.Request(url, body, headers)
    with urllib.request.urlopen(request, timeout=2, context=TLS) as response:
        answer = json.load(response)
    return {**answer, "until": asked + answer["valid_ms"] / 1000 - MARGIN}


def main() -> None:
    mine: set[tuple[str, int]] = set()  # chains with their tokens
    answer: dict[str, Any] = {"revision": 0, "owned": [], "until": 0.0}
    asker = ThreadPoolExecutor(1)  # the loop must never wait for the agent
    request = asker.submit(ask, answer)
    while True:
        done = bool(wait([request], TICK).done)
        error = request.exception() if done else None
        replaced = isinstance(error, urllib.error.HTTPError) and error.code == 409
        if done and error is None:  # otherwise the last answer counts, for as long as it is valid
            answer = request.result()
        owned = {(o["chain"], o["token"]) for o in answer["owned"] if not o["yield"]}
        if replaced or now() >= answer["until"]:
            owned = set()
        for chain, token in mine - owned:
            mine.remove((chain, token))
            print("stopped", chain, flush=True)  # close it here, before it is released
        for chain, token in owned - mine:
            if now() < answer["until"]:  # check this right before everything that you do for a chain
                mine.add((chain, token))
                print("started", chain, "with token", token, flush=True)  # your storage needs it
        if replaced:
            sys.exit("another process has taken over")
        if error:
            time.sleep(TICK)
        if done:
            request = asker.submit(ask, answer)


if __name__ == "__main__":
    main()
