"""Gives steps to three copies with real servers. Run it with `make e2e RUN=PostgresAdapter`."""
import itertools
import os
import shutil
import signal
import socket
import tempfile
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import adapter
import history
import psycopg2
from server import send
from steps import Copy

NUMBERS = itertools.count(1)


def until(condition):
    deadline = time.monotonic() + 120
    while not (result := condition()):
        assert time.monotonic() < deadline, "gave up waiting"
        time.sleep(0.01)
    return result


class Machine:
    def __init__(self, root, node):
        self.node, self.copy = node, Copy("shop", root / node, node, "127.0.0.1")
        self.server = self.copy.server

    def do(self, role, **fields):
        step = {"chain": "shop", "id": "a-1", "step": next(NUMBERS), "role": role, "acks": 1,
                "labels": {}, "member": True, "token": 0, "from": None, "promote": False,
                "attach": [], "serve": False, **fields}
        self.copy.offer(step)
        until(lambda: self.copy.state["step"] == step["step"])
        return self.copy.state

    def seal(self, **fields):
        return until(lambda: self.do("sealed", **fields).get("position"))

    def promote(self, token):
        self.token, fields = token, {"promote": True, "from": self.seal()}
        until(lambda: self.do("primary", token=token, **fields).get("role") == "primary")

    def serve(self, *replicas):
        """Lets clients in, and waits until the replicas have replayed all."""
        fields = {"token": self.token, "attach": [r.node for r in replicas], "serve": True}
        goal = until(lambda: self.do("primary", **fields).get("position"))
        for replica in replicas:
            def caught_up(replica=replica):
                state = replica.do("replica", token=self.token, primary=self.copy.state["address"])
                at = state.get("position")
                return at and at["token"] == self.token and at["offset"] >= goal["offset"]
            until(caught_up)

    def client(self, query):
        db = psycopg2.connect(f"host=127.0.0.1 port={self.server.port} user=app dbname=postgres")
        try:
            db.autocommit, cursor = True, db.cursor()
            cursor.execute(query)
            return cursor.fetchall() if cursor.description else None
        finally:
            db.close()

    def crash(self):
        for pid in self.server.pids():
            send(pid, signal.SIGKILL)
        until(lambda: not self.server.running())


class Test(unittest.TestCase):
    def test_life_of_a_tenant(self):
        """Making the copies takes most of the time, so all cases share them."""
        top = Path(tempfile.mkdtemp(dir="/dev/shm"))
        top.chmod(0o755)
        adapter.prepare(top)
        self.addCleanup(lambda: shutil.rmtree(top, ignore_errors=True))
        a, b, c = machines = [Machine(top, node) for node in "abc"]
        for machine in machines:
            self.addCleanup(machine.do, "dropped")
        self.begin(a, b, c)
        self.lock_out(a, b, c)
        self.repeat_timeline(a, b, c)
        c.crash()
        a, b = sorted((a, b), key=lambda machine: machine.seal()["offset"])
        self.forget_timeline(a, b)
        self.lose_data(a, c)

    def begin(self, a, b, c):
        """R6: an empty copy is at zero only outside of the members. R4: it lets nobody in."""
        self.assertIsNone(a.do("sealed")["position"])
        for machine in a, b, c:
            self.assertEqual(machine.seal(member=False), {"token": 0, "offset": 0})
        self.assertRaisesRegex(psycopg2.Error, "rejects", a.client, "SELECT 1")
        a.promote(5)
        self.assertRaisesRegex(psycopg2.Error, "rejects", a.client, "SELECT 1")
        a.serve(b, c)
        a.client("CREATE TABLE kept AS SELECT 1 AS v")
        self.assertRaisesRegex(psycopg2.Error, "denied", a.client, "DELETE FROM holdfast.token")
        a.serve(b, c)
        until(lambda: a.serve(b, c) or not b.copy.job)  # one that streams leaves the primary alone

    def lock_out(self, a, b, c):
        """R2: sealed replicas confirm nothing. A waiting commit fails, and a slow login ends."""
        b.seal()
        c.seal()
        with socket.create_connection(("127.0.0.1", a.server.port), timeout=120) as slow:
            commit = ThreadPoolExecutor(1).submit(a.client, "INSERT INTO kept VALUES (-1)")
            until(lambda: a.client("SELECT 1 FROM pg_stat_activity WHERE wait_event = 'SyncRep'"))
            a.do("primary", token=5)
            self.assertRaises(psycopg2.Error, commit.result, 120)
            self.assertEqual(slow.recv(1), b"")
        a.crash()

    def repeat_timeline(self, a, b, c):
        """Two promotions choose one timeline number, and neither stale copy keeps its branch."""
        b.promote(6)
        b.crash()
        c.promote(7)
        self.assertEqual(history.newest(b.server.data).name, history.newest(c.server.data).name)
        c.serve(a, b)
        c.client("INSERT INTO kept VALUES (2)")
        c.serve(a, b)

    def forget_timeline(self, a, b):
        """A copy that knows of a promotion, and has nothing of it, leads from its own timeline."""
        b.promote(8)
        position = a.seal()
        a.crash()
        shutil.copy(history.newest(b.server.data), a.server.data / "pg_wal")
        self.assertEqual(a.seal(), position)
        a.promote(9)
        self.assertNotIn("token 8", history.read(a.server.data))
        a.serve()
        self.assertEqual(a.client("SELECT v FROM kept ORDER BY v"), [(1,), (2,)])

    def lose_data(self, a, c):
        """A paused primary is killed when it must stop. R6: a lost directory is no position."""
        os.kill(a.server.process.pid, signal.SIGSTOP)
        self.assertNotEqual(a.do("primary", token=9).get("role"), "primary")
        self.assertRaises(psycopg2.Error, a.client, "SELECT 1")
        a.seal()
        wrong = {"promote": True, "from": {"token": 9, "offset": 1}}
        self.assertEqual(until(lambda: a.do("primary", token=10, **wrong).get("role")), "sealed")
        c.server.data.rename(c.server.home / "damaged")
        self.assertIsNone(c.do("sealed")["position"])


if __name__ == "__main__":
    unittest.main()
