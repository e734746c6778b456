#!/usr/bin/env python3
"""A small service whose shards Holdfast places. It needs only the standard library.

It serves one file per shard over HTTP, and does what the agent on its machine asks for: it
copies shards from other machines, keeps them, and deletes them. The agent must run with --runner external.

usage:   runner.py NODE AGENT FOLDER ADDRESS
example: runner.py n1 http://127.0.0.1:7401 copies 127.0.0.1:8001
"""
import concurrent.futures, hashlib, http.client, http.server, json, os, pathlib, sys, threading
import ssl
import time
import urllib.request

node, agent, folder, address = sys.argv[1], sys.argv[2], pathlib.Path(sys.argv[3]), sys.argv[4]
errors = (OSError, ValueError, http.client.HTTPException)  # what a failed request raises
tls = ssl.create_default_context(cafile=os.environ.get("HOLDFAST_CACERT"))
busy = set()  # shards that a thread is working on


def held(shard="*"):
    """Lists the copies as (shard, epoch, path), the newest first. Files are named SHARD@EPOCH."""
    copies = []
    for path in folder.glob(f"{shard}@*[0-9]"):
        name, epoch = path.name.split("@")
        copies.append((name, int(epoch), path))
    return sorted(copies, reverse=True)


class Service(http.server.BaseHTTPRequestHandler):
    """The service itself: GET /SHARD returns the shard's bytes."""

    def do_GET(self):
        copies = [path for *_, path in held(os.path.basename(self.path))]
        data = copies[0].read_bytes() if copies else b"not found\n"
        self.send_response(200 if copies else 404)
        self.send_header("Content-Length", str(len(data)))
        self.end_headers()
        self.wfile.write(data)

    def log_message(self, *_):
        pass


def fetch(source, shard):
    """Reads a shard from another machine."""
    with urllib.request.urlopen(f"http://{source['address']}/{shard}", timeout=30) as answer:
        return answer.read()


def call(path, body=None):
    """Sends a request to the agent: a POST if there is a body."""
    url, data = f"{agent}/v1/nodes/{node}{path}", body and json.dumps(body).encode()
    token = {"Authorization": "Bearer " + os.environ.get("HOLDFAST_TOKEN", "none")}
    request = urllib.request.Request(url, data, token)
    with urllib.request.urlopen(request, timeout=60, context=tls) as answer:
        return json.load(answer)


def report(state, copies, inventory=False):
    """Reports results for some copies, or with inventory=True the complete list of copies."""
    context = {key: state[key] for key in ("lineage", "incarnation", "revision")}
    call("/reports", context | {"inventory": inventory, "reports": copies})


def ready(path, hashed):
    """Describes a copy on disk. It has a hash if the shard's content has one."""
    sha256 = hashlib.sha256(path.read_bytes()).hexdigest() if hashed else None
    return {"phase": "ready", "size_bytes": path.stat().st_size, "sha256": sha256}


def inventory(state):
    """Lists the copies on disk. Data from before the cluster has epoch 0."""
    tasks = state["assignments"]
    hashed = {task["chain"] for task in tasks if (task["content"] or {}).get("sha256")}
    for shard, epoch, path in held():
        yield {"chain": shard, "epoch": epoch} | ready(path, epoch == 0 or shard in hashed)


def pull(task):
    """Creates a copy. It must be complete and synced before it is reported ready."""
    goal = folder / f"{task['chain']}@{task['epoch']}"
    here = [path for *_, path in held(task["chain"])]
    if task["adopt"] and here:  # the data exists already: only its epoch changes
        here[0].rename(goal)
    elif goal not in here:
        if task["sources"]:
            data = fetch(task["sources"][0], task["chain"])
        elif task["first"]:  # a new shard
            data = f"{task['chain']} was created on {node}\n".encode()
        else:
            return None  # wait until a machine with a copy is up
        with open(folder / f"{goal.name}.part", "wb") as file:
            file.write(data)
            os.fsync(file.fileno())
        os.rename(file.name, goal)
    return ready(goal, (task["content"] or {}).get("sha256"))


def drop(task):
    """Deletes a copy, unless the first copy that stays has other data."""
    for _, epoch, path in held(task["chain"]):
        if epoch == task["epoch"]:
            others = task.get("successors", [])
            if others and fetch(others[0], task["chain"]) != path.read_bytes():
                return {"phase": "kept", "successor": others[0]["node"]}
            path.unlink()
    return {"phase": "dropped"}


def other_copies(task):
    """Lists the shard's other copies. The agent then needs no inventory to replace an old one."""
    for shard, epoch, path in held(task["chain"]):
        if epoch != task["epoch"]:
            yield {"chain": shard, "epoch": epoch} | ready(path, hashed=False)


def work(state, task):
    """Does one task and reports the result. The agent repeats a task until it gets the report."""
    try:
        if task.get("phase") == "ready":
            result = {"phase": "lost"}
        else:
            result = pull(task) if task.get("phase") == "pulling" else drop(task)
    except errors as error:
        result = {"phase": "failed", "error": str(error)}
    try:
        if result:
            print(node, task["chain"], result["phase"], result.get("error") or "", flush=True)
            result |= {"chain": task["chain"], "epoch": task["epoch"]}
            report(state, [result, *other_copies(task)])
    except errors as error:
        print(node, "cannot report:", error, flush=True)
    busy.discard(task["chain"])


def main():
    folder.mkdir(parents=True, exist_ok=True)
    host, port = address.rsplit(":", 1)
    service = http.server.ThreadingHTTPServer((host, int(port)), Service)
    threading.Thread(target=service.serve_forever, daemon=True).start()
    pool, known, revision = concurrent.futures.ThreadPoolExecutor(4), None, 0
    while True:
        try:  # ask at least every 30 s, even during long work, or the node counts as sick
            state = call(f"/assignments?revision={revision}&wait=10s")
            if state["incarnation"] != known or state["inventory_wanted"]:
                report(state, list(inventory(state)), inventory=True)
        except errors as error:
            print(node, "is waiting for its agent:", error, flush=True)
            time.sleep(1)
            continue
        known, revision = state["incarnation"], state["revision"]
        here = {(shard, epoch) for shard, epoch, _ in held()}
        for task in state["assignments"] + state["discard"]:
            done = task.get("phase") == "ready" and (task["chain"], task["epoch"]) in here
            if not done and task["chain"] not in busy:
                busy.add(task["chain"])
                pool.submit(work, state, task)


if __name__ == "__main__":
    try:
        main()
    except KeyboardInterrupt:
        pass
