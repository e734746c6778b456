"""Runs the worker in Python, and records when it acts, as workers_records_test.go describes."""

import os
import runpy
import sys
import tempfile
import threading
import time

acting = {}  # by chain: the file, the offset of its last line, and that line's two moments
lock = threading.Lock()


def record(chain):
    file, offset, first, last = acting[chain]
    now = time.clock_gettime_ns(time.CLOCK_BOOTTIME)
    if last and now - last > 250_000_000:  # it was paused
        offset, first = offset + 42, 0
    os.pwrite(file, b"%20d %20d\n" % (first or now, now), offset)
    acting[chain] = file, offset, first or now, now


def observe(*words, **options):
    with lock:
        if words[0] == "started":
            name = f"{words[1]}.{words[3]}.{os.environ['WORKER_NAME']}."
            file, _ = tempfile.mkstemp(prefix=name, dir=os.environ["WORKER_RECORDS"])
            acting[words[1]] = file, 0, 0, 0
            record(words[1])
        elif words[0] == "stopped":
            record(words[1])
            os.close(acting.pop(words[1])[0])
    print(*words, **options)


def keep_recording():
    while True:
        time.sleep(0.01)
        with lock:
            for chain in acting:
                record(chain)


threading.Thread(target=keep_recording, daemon=True).start()
sys.argv.pop(0)
runpy.run_path(sys.argv[0], {"print": observe})
