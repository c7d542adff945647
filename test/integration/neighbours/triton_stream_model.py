# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""A model for Triton's Python backend that repeats its input in upper case. triton_stream_server.py serves it.

If the model is decoupled, it sends each syllable of "mar|ta" as a response. It fails at the syllable "fail", takes
a second for "slow", and sends nothing from "hang" on until the request is cancelled.
"""

import json
import threading
import time

import numpy as np
import triton_python_backend_utils as backend


def respond(syllable):
    if syllable == "fail":
        return backend.InferenceResponse(error=backend.TritonError("cannot say that"))
    if syllable == "slow":
        time.sleep(1)
    return backend.InferenceResponse([backend.Tensor("text_output", np.array([syllable.upper()], dtype=object))])


def read_text(request):
    return backend.get_input_tensor_by_name(request, "text_input").as_numpy()[0].decode()


def stream(sender, text):
    for syllable in text.split("|"):
        while syllable == "hang" and not sender.is_cancelled():
            time.sleep(0.1)
        response = respond(syllable)
        if response.has_error():
            sender.send(response, flags=backend.TRITONSERVER_RESPONSE_COMPLETE_FINAL)
            return
        sender.send(response)
    sender.send(flags=backend.TRITONSERVER_RESPONSE_COMPLETE_FINAL)


class TritonPythonModel:
    def initialize(self, args):
        self.is_decoupled = backend.using_decoupled_model_transaction_policy(json.loads(args["model_config"]))

    def execute(self, requests):
        if not self.is_decoupled:
            return [respond(read_text(request)) for request in requests]
        for request in requests:
            threading.Thread(target=stream, args=(request.get_response_sender(), read_text(request))).start()
        return None
