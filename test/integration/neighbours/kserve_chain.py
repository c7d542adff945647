# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""Serves a KServe predictor that counts words, or the transformer before it, and prints its URL.

Usage: kserve_chain.py --http_port PORT [--predictor_host HOST:PORT]
"""

import socket

import kserve
from kserve.model_server import args
from kserve.protocol.rest.server import RESTServer


class Predictor(kserve.Model):
    def predict(self, payload, headers=None):
        return {"predictions": [len(words) for words in payload["instances"]]}


class Transformer(kserve.Model):
    """Leaves the call of the predictor, and the headers that it forwards, to KServe."""

    def preprocess(self, payload, headers=None):
        return {"instances": [text.split() for text in payload["instances"]]}


server = kserve.ModelServer(enable_grpc=False)
model = Transformer("words") if args.predictor_host else Predictor("words")
model.ready = True
server.register_model(model)

listener = socket.create_server(("127.0.0.1", args.http_port))
print("http://%s:%d" % listener.getsockname(), flush=True)
RESTServer("kserve.model_server:app", server.dataplane, server.model_repository_extension, 0).run([listener])
