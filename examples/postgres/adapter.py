"""Runs a PostgreSQL server for each copy on this machine. See README.md.

    holdfast agent ... --adapter 'python3 adapter.py DIR HOST'
"""
import json
import os
import pwd
import sys
import time
import urllib.request
import uuid
from pathlib import Path

from server import BIN, PASSWORD, SECRET
from steps import Copy


def prepare(root: Path) -> None:
    """Creates the directory of the copies, and stops being root, which PostgreSQL refuses."""
    if not (BIN / "postgres").exists() or not (BIN / "pg_rewind").exists():
        sys.exit('PostgreSQL is missing: run "apt install postgresql", or set POSTGRES_BIN')
    if os.getuid() == 0:
        user = pwd.getpwnam("postgres")
        root.mkdir(parents=True, exist_ok=True)
        if not any(root.iterdir()):
            os.chown(root, user.pw_uid, user.pw_gid)
        os.setgroups([])
        os.setgid(user.pw_gid)
        os.setuid(user.pw_uid)
        if not os.access(root, os.X_OK):
            sys.exit(f"the user postgres cannot reach {root}: choose another directory, "
                     'or run "chmod a+x" on those above it')
    os.umask(0o077)
    root.mkdir(parents=True, exist_ok=True)
    os.chdir(root)
    for name in [name for name in os.environ if name.startswith("PG")]:
        del os.environ[name]  # they would redirect connections
    os.environ["LC_ALL"] = "C"


def serve(root: Path, host: str) -> None:
    node = os.environ["HOLDFAST_NODE_ID"]
    url = f"{os.environ['HOLDFAST_ADDR']}/v1/nodes/{node}/steps"
    headers = {"Authorization": "Bearer " + os.environ.get("HOLDFAST_TOKEN", "")}
    agent = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    copies = {f.parent.name: Copy(f.read_text(), f.parent, node, host)
              for f in root.glob("*/chain")}
    process = str(uuid.uuid4())
    while True:
        body = json.dumps({"process": process, "copies": [c.state for c in copies.values()]})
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
            copies[id] = copies.get(id) or Copy(step["chain"], root / id, node, host)
            copies[id].offer(step)


def main() -> None:
    if len(sys.argv) != 3:
        sys.exit(__doc__)
    root, host = Path(sys.argv[1]).resolve(), sys.argv[2]
    if not (host.startswith("127.") or PASSWORD and SECRET):
        sys.exit(f"other machines can reach {host}: set POSTGRES_PASSWORD and POSTGRES_SECRET")
    prepare(root)
    serve(root, host)


if __name__ == "__main__":
    main()
