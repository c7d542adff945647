#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Library: mlserver 1.7.1, a server of models that speaks the Open Inference Protocol.
#
# A model answers with an array that holds NaN, encoded by the library's NumpyCodec. One
# expects an answer by REST and by gRPC, which can carry NaN. Instead, the gRPC call gets
# an error: the codec replaces NaN with None for the sake of JSON, whatever the transport.
#
# What to do: set the data of the encoded tensor to the array's own values.
#
# The output, which this script compares:
# > codec, REST: [1.5, None]
# > codec, gRPC: an error
# > own values, gRPC: [1.5, nan]

set -o errexit -o nounset -o pipefail

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

# --no-compile: most of what this installs is never loaded.
python3 -m venv "$tmp/venv"
"$tmp/venv/bin/pip" install --no-compile --quiet --disable-pip-version-check mlserver==1.7.1

cat >"$tmp/show.py" <<'EOF'
import asyncio
import json
import socket
from urllib.request import Request, urlopen

import grpc
import numpy
from mlserver import MLModel, MLServer, ModelSettings, Settings
from mlserver.codecs import NumpyCodec
from mlserver.grpc import dataplane_pb2, dataplane_pb2_grpc
from mlserver.types import InferenceResponse


class Scores(MLModel):
    async def predict(self, request):
        scores = numpy.array([1.5, numpy.nan])
        output = NumpyCodec.encode_output("score", scores)
        if self.name == "own":
            output.data = scores.tolist()
        return InferenceResponse(model_name=self.name, outputs=[output])


def ready(port):
    try:
        return all(urlopen(f"http://127.0.0.1:{port}/v2/models/{name}/ready") for name in ("codec", "own"))
    except OSError:
        return False


def by_rest(port, name):
    url = f"http://127.0.0.1:{port}/v2/models/{name}/infer"
    request = Request(url, b'{"inputs": []}', {"Content-Type": "application/json"})
    return json.load(urlopen(request))["outputs"][0]["data"]


def by_grpc(port, name):
    stub = dataplane_pb2_grpc.GRPCInferenceServiceStub(grpc.insecure_channel(f"127.0.0.1:{port}"))
    try:
        answer = stub.ModelInfer(dataplane_pb2.ModelInferRequest(model_name=name), wait_for_ready=True, timeout=60)
    except grpc.RpcError as error:
        return "an error" if "not NoneType" in error.details() else error.details()
    return list(answer.outputs[0].contents.fp64_contents)


async def main():
    free = [socket.create_server(("127.0.0.1", 0)) for _ in range(3)]
    ports = [server.getsockname()[1] for server in free]
    for server in free:
        server.close()

    server = MLServer(Settings(host="127.0.0.1", http_port=ports[0], grpc_port=ports[1], metrics_port=ports[2], parallel_workers=0))
    running = asyncio.create_task(server.start([ModelSettings(name=name, implementation=Scores) for name in ("codec", "own")]))
    while not await asyncio.to_thread(ready, ports[0]):
        await asyncio.sleep(0.1)

    print("> codec, REST:", await asyncio.to_thread(by_rest, ports[0], "codec"))
    print("> codec, gRPC:", await asyncio.to_thread(by_grpc, ports[1], "codec"))
    print("> own values, gRPC:", await asyncio.to_thread(by_grpc, ports[1], "own"))

    await server.stop()
    await running


asyncio.run(main())
EOF

(cd "$tmp" && venv/bin/python show.py) >"$tmp/log" 2>&1 || { cat "$tmp/log" >&2; exit 1; }
sed -n 's/^> //p' "$tmp/log" | tee "$tmp/seen"
sed -n 's/^# > //p' "$0" | diff - "$tmp/seen"
