# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""Serves a sentiment model from Hugging Face with KServe's model server, and prints its URL.

Usage: kserve_sentiment.py MODEL_DIR

The model "reviews" answers a label and a score for each text: as a record over V1, and as a JSON text in a BYTES
tensor over V2.
"""

import json
import socket
import sys

import kserve
import torch
import transformers
from kserve.protocol.rest.server import RESTServer
from kserve.utils.utils import get_predict_response


class SentimentModel(kserve.Model):
    def __init__(self, model_dir):
        super().__init__("reviews")
        self.classify = transformers.pipeline("text-classification", model_dir)
        self.ready = True

    def predict(self, payload, headers=None):
        if not isinstance(payload, kserve.InferRequest):
            return {"predictions": self.classify(payload["instances"], batch_size=32)}

        # A binary tensor has bytes, and a JSON one has strings.
        texts = [text.decode() if isinstance(text, bytes) else text for text in payload.inputs[0].data]
        results = [json.dumps(result) for result in self.classify(texts, batch_size=32)]
        return get_predict_response(payload, results, self.name)


# More threads only wait for each other on a busy machine.
torch.set_num_threads(1)

server = kserve.ModelServer(enable_grpc=False)
server.register_model(SentimentModel(sys.argv[1]))

listener = socket.create_server(("127.0.0.1", 0))
print("http://%s:%d" % listener.getsockname(), flush=True)
RESTServer("kserve.model_server:app", server.dataplane, server.model_repository_extension, 0).run([listener])
