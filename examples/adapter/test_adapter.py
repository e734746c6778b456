"""Gives steps to three adapters with real servers. Run it with `make e2e RUN=AdapterExample`."""
import importlib.util
import itertools
import os
import signal
import socket
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path

ADAPTER = Path(__file__).with_name("adapter.py")
ZERO = {"token": 0, "offset": 0}
NUMBERS = itertools.count(1)
sys.dont_write_bytecode = True


class Machine:
    def __init__(self, test, node):
        directory = tempfile.TemporaryDirectory()
        test.addCleanup(directory.cleanup)
        sys.argv[1:], os.environ["HOLDFAST_NODE_ID"] = [directory.name, "127.0.0.1"], node
        spec = importlib.util.spec_from_file_location(node, ADAPTER)
        adapter = importlib.util.module_from_spec(spec)
        spec.loader.exec_module(adapter)
        self.copy = adapter.Copy("shop", "a-1")
        test.addCleanup(self.copy.kill)
        self.address = self.do("sealed", member=False)["address"]

    def attempt(self, role, **fields):
        self.copy.step = {
            "chain": "shop", "id": "a-1", "step": next(NUMBERS), "role": role, "acks": 1,
            "labels": {}, "member": True, "token": 0, "from": None, "promote": False, "attach": [],
            "serve": False, **fields}
        self.copy.work()
        return self.copy.state

    def do(self, role, **fields):
        """Repeats a step until it succeeds, since a busy machine can make it time out."""
        return until(lambda: "error" not in (state := self.attempt(role, **fields)) and state)

    def client(self, *commands):
        return subprocess.run(["redis-cli", "-p", str(self.copy.port)], input="\n".join(commands),
                              text=True, capture_output=True, timeout=60).stdout

    def connect(self):
        return socket.create_connection(("127.0.0.1", self.copy.port), timeout=60)


def until(condition):
    deadline = time.monotonic() + 60
    while not (result := condition()):
        assert time.monotonic() < deadline, "gave up waiting"
        time.sleep(0.01)
    return result


class Test(unittest.TestCase):
    def setUp(self):
        """a leads under token 5 and serves, and b has confirmed its token."""
        self.a, self.b = Machine(self, "a"), Machine(self, "b")
        self.a.do("primary", token=5, promote=True, attach=["b"], **{"from": ZERO})
        until(lambda: self.follow(self.b) and self.lead(serve=False)["confirmed"])
        self.lead()

    def lead(self, **fields):
        return self.a.do("primary", **{"token": 5, "attach": ["b"], "serve": True, **fields})

    def follow(self, machine, token=5):
        return machine.do("replica", token=token, primary=self.a.address)

    def test_clients_have_only_the_data(self):
        """R3: a client can neither change the token, nor pose as a replica, nor change a role."""
        for command in ("FUNCTION FLUSH", "REPLCONF ACK 1", "REPLICAOF NO ONE", "SAVE", "ACL LIST"):
            self.assertIn("NOPERM", self.a.client(command), command)
        with self.a.connect() as client:
            client.sendall(b"PSYNC ? -1\r\n")
            self.assertIn(b"NOPERM", client.recv(200))
        self.assertEqual(self.a.client("FLUSHALL", "WAIT 1 0"), "OK\n1\n")
        self.assertEqual(self.follow(self.b)["position"]["token"], 5)
        self.assertIn("NOAUTH", self.b.client("GET k"))

    def test_only_attached_replicas_confirm(self):
        """R1: a detached replica confirms nothing, and neither does one with another token."""
        self.assertEqual(self.lead(attach=[])["confirmed"], {})
        self.follow(self.b)
        self.assertEqual(self.a.client("SET k v", "WAIT 1 50"), "OK\n0\n")
        self.follow(self.b, token=4)
        self.lead()
        self.follow(self.b, token=4)
        self.assertEqual(self.a.client("SET k v", "WAIT 1 50"), "OK\n0\n")

    def test_sealed_replica_confirms_nothing(self):
        """R2: the position of a sealed replica stands still while the old primary goes on."""
        sealed = self.b.do("sealed")["position"]
        self.assertEqual(self.a.client("SET k v", "WAIT 1 50"), "OK\n0\n")
        self.assertEqual(self.b.do("sealed")["position"], sealed)
        for start, role in ((ZERO, "sealed"), (sealed, "primary")):
            state = self.b.do("primary", token=6, promote=True, **{"from": start})
            self.assertEqual(state["role"], role)

    def test_lock_out(self):
        """R5: a step without serve ends the connection of a client that waits."""
        with self.a.connect() as client:
            client.sendall(b"SET k v\r\nWAIT 2 0\r\n")
            self.assertEqual(client.recv(200), b"+OK\r\n")
            self.lead(serve=False)
            self.assertEqual(client.recv(200), b"")
        self.assertIn("NOAUTH", self.a.client("GET k"))

    def test_restart(self):
        """R4 and R6: a primary that restarts is sealed and has no position, despite a snapshot."""
        self.a.copy.call("SAVE")
        self.a.copy.kill()
        state = self.lead()
        self.assertEqual((state["role"], state["position"]), ("sealed", None))
        self.assertIn("NOAUTH", self.a.client("GET k"))
        self.assertEqual(self.a.do("sealed", member=False)["position"], ZERO)

    def test_broken_full_sync(self):
        """R6: a full sync that breaks off leaves the old data and position."""
        self.a.client("SET k old", "WAIT 1 0")
        before = self.b.do("sealed")["position"]
        self.a.copy.call("CONFIG", "SET", "rdbcompression", "no", "rdb-key-save-delay", 100000)
        self.a.client("EVAL \"for i=1,999 do redis.call('SET', i, string.rep('x', 9999)) end\" 0")
        self.lead()
        self.b.attempt("replica", token=5, primary=self.a.address)
        until(lambda: "Loading DB in memory" in (self.b.copy.dir / "redis.log").read_text()
              .rpartition("Trying a partial")[2])
        self.lead(attach=[])
        self.assertEqual(self.b.do("sealed")["position"], before)
        self.assertEqual(self.b.copy.call("GET", "k"), "old")

    def test_pause(self):
        """R8: a server that does not answer is killed if it let clients in, and only then."""
        for machine, ends in ((self.b, False), (self.a, True)):
            server = machine.copy.server
            server.send_signal(signal.SIGSTOP)
            machine.attempt("sealed")
            self.assertEqual(server.poll() is not None, ends)


if __name__ == "__main__":
    unittest.main()
