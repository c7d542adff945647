# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""Calls the models of triton_stream_server.py with tritonclient.

Each line of stdin is a call as JSON: see tritonCall in triton_test.go. The script prints the results as a JSON list,
and keeps the stream open until the next line. Then it ends the call, and prints the results that came afterwards.
"""

import json
import os
import queue
import sys
import traceback

import numpy as np
from tritonclient import grpc, http
from tritonclient.utils import InferenceServerException

TIMEOUT_SECONDS = 60


def make_inputs(protocol, request):
    tensor = protocol.InferInput("text_input", [1], "BYTES")
    tensor.set_data_from_numpy(np.array([request["Text"]], dtype=object))
    return [tensor]


def describe(result, error):
    if error:
        return str(error)
    return f"{result.get_response()} {result.as_numpy('text_output')}"


def report(results):
    print(json.dumps(results), flush=True)


def stream(call):
    client = grpc.InferenceServerClient(call["Address"])
    received = queue.Queue()
    client.start_stream(
        lambda result, error: received.put(describe(result, error)),
        headers=call["Headers"],
        compression_algorithm=call["Compression"] or None,
    )
    results = []
    expected = 0
    for request in call["Requests"]:
        client.async_stream_infer(
            request["Model"],
            make_inputs(grpc, request),
            request_id=request["ID"],
            enable_empty_final_response=call["AsksForFinal"],
        )
        expected += request["Responses"]
        must_wait = not call["IsPipelined"] or request is call["Requests"][-1]
        while must_wait and len(results) < expected:
            results.append(received.get(timeout=TIMEOUT_SECONDS))
    report(results)

    sys.stdin.readline()
    client.stop_stream(cancel_requests=call["Cancels"])
    # The client reports its own cancellation only if its thread runs in time.
    report([result for result in received.queue if "CANCELLED" not in result])


def infer(call):
    compression = call["Compression"] or None
    if call["Unary"] == "grpc":
        protocol, options = grpc, {"compression_algorithm": compression}
    else:
        protocol = http
        options = {"request_compression_algorithm": compression, "response_compression_algorithm": compression}
    client = protocol.InferenceServerClient(call["Address"])
    results = []
    for request in call["Requests"]:
        try:
            results.append(describe(client.infer(request["Model"], make_inputs(protocol, request), **options), None))
        except InferenceServerException as error:
            results.append(describe(None, error))
    report(results)

    sys.stdin.readline()
    client.close()
    report([])


try:
    for line in sys.stdin:
        call = json.loads(line)
        (infer if call["Unary"] else stream)(call)
except Exception:
    traceback.print_exc()
    os._exit(1)  # The threads of an open stream would keep the process alive.
