"""A server and a client of gRPC that know nothing of Holdfast. Messages are plain bytes.

serve NAME PORT [CERT KEY]   answers with NAME
call ADDRESS [CA]            calls until the server has another name
"""

import os
import queue
import signal
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc

KEY = [("x-tenant", "a")]
CALLERS = 16  # so many that some call is on its way whenever the server stops


def serve(name, port, cert=None, key=None):
    def who(request, context):
        context.set_trailing_metadata([("size", str(len(request))), ("raw-bin", b"\0\xff")])
        return name.encode()

    def echo(requests, _):
        yield from requests

    def deny(_, context):
        context.abort(grpc.StatusCode.PERMISSION_DENIED, "größe 100%")

    methods = {
        "Who": grpc.unary_unary_rpc_method_handler(who),
        "Echo": grpc.stream_stream_rpc_method_handler(echo),
        "Deny": grpc.unary_unary_rpc_method_handler(deny),
    }
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    handler = grpc.method_handlers_generic_handler("t", methods)
    server = grpc.server(ThreadPoolExecutor(8), [handler])
    if cert:
        pair = (Path(key).read_bytes(), Path(cert).read_bytes())
        server.add_secure_port(f"127.0.0.1:{port}", grpc.ssl_server_credentials([pair]))
    else:
        server.add_insecure_port(f"127.0.0.1:{port}")
    server.start()
    signal.sigwait([signal.SIGTERM])
    server.stop(grace=2).wait()
    os._exit(0)


def failure(call):
    try:
        call()
    except grpc.RpcError as error:
        return error.code().name, error.details()
    raise AssertionError("the call has succeeded")


def call(address, ca=None):
    options = [("grpc.enable_retries", 0), ("grpc.enable_http_proxy", 0)]
    if ca:
        trust = grpc.ssl_channel_credentials(Path(ca).read_bytes())
        channel = grpc.secure_channel(address, trust, options)
    else:
        channel = grpc.insecure_channel(address, options)

    def who(size):
        name, done = channel.unary_unary("/t/Who").with_call(b"x" * size, metadata=KEY)
        trailers = dict(done.trailing_metadata())
        assert (trailers["size"], trailers["raw-bin"]) == (str(size), b"\0\xff"), trailers
        return name

    def call_until_replaced(name):
        while who(10) == name:
            pass

    def talk():
        says = queue.Queue()
        hears = channel.stream_stream("/t/Echo")(iter(says.get, None), metadata=KEY)
        for word in (b"one", b"two"):
            says.put(word)
            assert next(hears) == word
        return says, hears

    grpc.channel_ready_future(channel).result()
    first = who(1 << 20)
    got = failure(lambda: channel.unary_unary("/t/Deny")(b"", metadata=KEY))
    assert got == ("PERMISSION_DENIED", "größe 100%"), got
    got = failure(lambda: channel.unary_unary("/t/Who")(b""))
    assert got[0] == "INVALID_ARGUMENT" and "X-Tenant is missing" in got[1], got

    _, hears = talk()
    print("streaming", flush=True)
    with ThreadPoolExecutor(CALLERS) as callers:
        list(callers.map(call_until_replaced, [first] * CALLERS))
    got = failure(lambda: next(hears))
    assert got[0] == "UNAVAILABLE", got
    says, hears = talk()
    says.put(None)
    assert list(hears) == [] and hears.code() == grpc.StatusCode.OK
    os._exit(0)


{"serve": serve, "call": call}[sys.argv[1]](*sys.argv[2:])
