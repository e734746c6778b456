"""A small, complete adapter, to start your own from: docs/reference/protocols.md#adapter.

It runs a redis-server for each copy, with the data only in memory. To operate Redis, use
`holdfast adapter redis` instead.

    holdfast agent ... --adapter 'python3 adapter.py DIR HOST'
"""
import hmac
import json
import os
import re
import shutil
import socket
import ssl
import subprocess
import sys
import threading
import time
import urllib.request
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

Json = dict[str, Any]
DIR, HOST, NODE = Path(sys.argv[1]), sys.argv[2], os.environ["HOLDFAST_NODE_ID"]
PASSWORD, SECRET = os.environ.get("REDIS_PASSWORD", ""), os.environ.get("REDIS_SECRET", "")
NOWHERE = (HOST, 0)  # nothing can listen at port 0, so a server that follows it is sealed
# The token is the name of a function: that is replicated, but no key for clients to flush.
TOKEN = "#!lua name=holdfast\nredis.register_function('token_{}', function() end)"


class Copy:
    def __init__(self, chain: str, id: str) -> None:
        self.state: Json = {"chain": chain, "id": id, "step": 0}
        self.step = self.state  # the newest one
        self.dir, self.thread = DIR / id, ThreadPoolExecutor(1)
        self.server: subprocess.Popen[bytes] | None = None
        self.link: Any = None  # the connection to the server
        self.open = False  # clients may be in

    def reply(self) -> Any:
        line = self.link.readline().decode()
        if not line.endswith("\n") or line[0] == "-":
            raise OSError("redis-server: " + (line.strip("-\r\n") or "connection closed"))
        if line[0] == "*":
            return [self.reply() for _ in range(int(line[1:]))]
        if line[0] == "$" and int(line[1:]) >= 0:
            return self.link.read(int(line[1:]) + 2)[:-2].decode()
        return line[1:-2]

    def call(self, *words: object) -> Any:
        if not self.link:  # by its answer to AUTH, the server is past all that was sent before
            with socket.create_connection((HOST, self.port), timeout=1) as connection:
                self.link = connection.makefile("rwb")
            self.call("AUTH", "adapter", self.password)
        parts = [b"$%d\r\n%b\r\n" % (len(w), w) for w in (str(w).encode() for w in words)]
        self.link.write(b"*%d\r\n" % len(parts) + b"".join(parts))
        self.link.flush()
        return self.reply()

    def start(self, step: Json) -> None:
        """Starts an empty server that is sealed, and locks clients out."""
        with socket.create_server((HOST, int(step["labels"].get("port", 0)))) as free:
            self.port: int = free.getsockname()[1]
        self.password, self.link, self.open, self.new = uuid.uuid4().hex, None, False, False
        self.follows: object = None
        self.dir.mkdir(0o700, parents=True, exist_ok=True)
        (self.dir / "chain").write_text(step["chain"])
        (self.dir / "dump.rdb").unlink(missing_ok=True)  # it would bring back an old position
        (self.dir / "redis.conf").write_text(
            f"{Path(__file__).with_name('redis.conf').read_text()}\nbind {HOST}\nport {self.port}\n"
            f"bind-source-addr {HOST}\nreplicaof {HOST} 0\nreplica-announce-ip {NODE}\n"
            f"user adapter on >{self.password} ~* &* +@all\n")
        self.server = subprocess.Popen(["redis-server", "./redis.conf"], cwd=self.dir)
        while self.server.poll() is None:
            with socket.socket() as probe:
                if probe.connect_ex((HOST, self.port)) == 0:
                    return
            time.sleep(0.005)
        raise OSError(f"redis-server has ended; see {self.dir}/redis.log")

    def kill(self) -> None:
        if self.server:
            self.server.kill()
            self.server.wait()

    def read(self) -> tuple[bool, Json | None]:
        """Returns whether the server leads, and its position, both of the same moment."""
        for command in ("MULTI", "INFO replication", "FUNCTION LIST LIBRARYNAME holdfast"):
            self.call(*command.split())
        info, functions = self.call("EXEC")
        position = {"token": 0, "offset": 0} if self.new else None
        if token := re.search(r"token_(\d+)", str(functions)):
            offset = re.findall(r"master_repl_offset:(\d+)", info)[0]
            position = {"token": int(token[1]), "offset": int(offset)}
        return "role:master" in info, position

    def attach(self, step: Json, nodes: list[str]) -> None:
        """Leaves logins only to these replicas. To delete one closes its connection."""
        logins, users = dict(login(step, node) for node in nodes), set(self.call("ACL", "USERS"))
        for user in users - {"default", "adapter", *logins}:
            self.call("ACL", "DELUSER", user)
        for user in logins.keys() - users:
            self.call("ACL", "SETUSER", user, "on", ">" + logins[user], "+psync", "+replconf")

    def lead(self, step: Json) -> Json:
        if not step["serve"]:  # repeated: before a replica connects, writes do not move the offset
            self.call("FUNCTION", "LOAD", "REPLACE", TOKEN.format(step["token"]))
        self.attach(step, step["attach"] or [])
        if step["serve"] and not self.open:
            self.open = True
            self.call("ACL", "SETUSER", "default", "on", ">" + PASSWORD if PASSWORD else "nopass")
        position = self.read()[1]  # first, because WAIT moves the offset
        # Unless they are asked, replicas confirm only once a second.
        self.call("WAIT", max(step["acks"], len(self.call("ROLE")[2])), 10)
        confirmed = {node: int(offset) for node, _, offset in self.call("ROLE")[2] if offset != "0"}
        return {"role": "primary", "position": position, "confirmed": confirmed}

    def follow(self, step: Json) -> Json:
        """Follows the primary of a replica's step, and nobody after any other step."""
        source = (step["primary"], step["token"]) if step["role"] == "replica" else None
        # By itself, Redis would try a refused login again only after a second.
        if not source or source != self.follows or self.call("ROLE")[3] == "connect":
            self.follows = None
            self.call("REPLICAOF", *NOWHERE)
            self.attach(step, [])
            if source:
                user, password = login(step, NODE)
                self.call("CONFIG", "SET", "masteruser", user, "masterauth", password)
                self.call("REPLICAOF", *step["primary"].rsplit(":", 1))
            self.follows = source
        # After a full sync, the primary waits for this confirmation. The command has no reply.
        self.link.write(b"REPLCONF GETACK *\r\n")
        return {"role": "replica" if source else "sealed", "position": self.read()[1]}

    def lock_out(self, timeout: float) -> None:
        """Ends all clients, or else the server. Otherwise the node would kill all servers."""
        alarm = threading.Timer(timeout, self.kill)
        alarm.start()
        try:
            self.call("ACL", "SETUSER", "default", "off")
            self.call("CLIENT", "KILL", "USER", "default")
        except OSError:
            self.kill()
        alarm.cancel()
        alarm.join()
        self.open = False

    def do(self, step: Json) -> Json:
        if step["role"] == "dropped":
            self.kill()
            shutil.rmtree(self.dir, ignore_errors=True)
            return {"role": "dropped"}
        if self.open and not step["serve"]:
            self.lock_out(step.get("timeout_ms", 1000) / 1000)
        if not self.server or self.server.poll() is not None:
            self.start(step)
        self.new |= not step["member"]  # only then does an empty server count as position zero
        leads, position = self.read()
        if step["role"] == "primary" and step["promote"] and step["from"] in (None, position):
            self.call("REPLICAOF", "NO", "ONE")
            self.call("FUNCTION", "LOAD", "REPLACE", TOKEN.format(step["token"]))
            leads, position = self.read()
        leads = leads and position is not None and position["token"] == step["token"]
        state = self.lead(step) if leads and step["role"] == "primary" else self.follow(step)
        state["free_bytes"] = shutil.disk_usage(self.dir).free
        return {**state, "address": f"{HOST}:{self.port}"}

    def work(self) -> None:
        step = self.step
        if step["step"] != self.state["step"]:
            try:
                result = self.do(step)
            except Exception as error:
                result, self.link = {"error": str(error)}, None
            self.state = {"chain": step["chain"], "id": step["id"], "step": step["step"], **result}


def login(step: Json, node: str) -> tuple[str, str]:
    """Returns a user and a password that hold for one replica, chain and token."""
    user = f"{node}/{step['id']}/{step['token']}"
    return user, hmac.new(SECRET.encode(), user.encode(), "sha256").hexdigest()


def main() -> None:
    if not (HOST.startswith("127.") or PASSWORD and SECRET):
        sys.exit(f"other machines can reach {HOST}: set REDIS_PASSWORD and REDIS_SECRET")
    url = f"{os.environ['HOLDFAST_ADDR']}/v1/nodes/{NODE}/steps"
    headers = {"Authorization": "Bearer " + os.environ.get("HOLDFAST_TOKEN", "")}
    tls = ssl.create_default_context(cafile=os.environ.get("HOLDFAST_CACERT"))
    https = urllib.request.HTTPSHandler(context=tls)
    agent = urllib.request.build_opener(urllib.request.ProxyHandler({}), https)
    DIR.mkdir(parents=True, exist_ok=True)
    copies = {f.parent.name: Copy(f.read_text(), f.parent.name) for f in DIR.glob("*/chain")}
    process = str(uuid.uuid4())
    while True:
        states = [c.state for c in copies.values()]
        free = shutil.disk_usage(DIR).free
        body = json.dumps({"process": process, "copies": states, "free_bytes": free})
        try:
            with agent.open(urllib.request.Request(url, body.encode(), headers), timeout=2) as r:
                steps = {step["id"]: step for step in json.load(r)["steps"]}
        except OSError as error:
            if getattr(error, "code", 0) == 409:
                sys.exit("another adapter has taken over")
            print("cannot ask for steps:", error, file=sys.stderr)
            time.sleep(0.1)
            continue
        copies = {i: c for i, c in copies.items() if i in steps or c.state.get("role") != "dropped"}
        for id, step in steps.items():
            copy = copies[id] = copies.get(id) or Copy(step["chain"], id)
            if step["step"] != copy.step["step"]:
                copy.step = step
                copy.thread.submit(copy.work)


if __name__ == "__main__":
    main()
