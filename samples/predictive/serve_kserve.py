# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""Serves the model with KServe, in the V1 and V2 protocols."""

import argparse
import socket

import kserve
import numpy
import pandas
from kserve.protocol.rest.server import RESTServer
from kserve.utils.utils import get_predict_input, get_predict_response

import model


class TumorModel(kserve.Model):
    def __init__(self):
        super().__init__("tumors")
        self.classifier = model.train()
        self.ready = True

    def predict(self, payload, headers=None):
        features = numpy.asarray(get_predict_input(payload), dtype=float)
        outputs = pandas.DataFrame({"prediction": self.classifier.predict(features)})
        return get_predict_response(payload, outputs, self.name)


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--port", type=int, default=8080)
args = parser.parse_args()

server = kserve.ModelServer(enable_grpc=False)
server.register_model(TumorModel())

# ModelServer.start would listen on all interfaces.
listener = socket.create_server(("127.0.0.1", args.port))
print("Serving on http://%s:%d" % listener.getsockname(), flush=True)
RESTServer("kserve.model_server:app", server.dataplane, server.model_repository_extension, 0).run([listener])
