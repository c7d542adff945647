# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Serves models of scikit-learn with KServe's own server: kserve_server.py first|same|other
# It prints its address.

import socket
import sys

import sklearn_models as flowers
import kserve
from kserve.protocol.rest.server import RESTServer
from kserve.utils.utils import get_predict_input, get_predict_response

names, flower, disease = flowers.trained(sys.argv[1])


class Model(kserve.Model):
    """Predicts as KServe's server of scikit-learn does."""

    def __init__(self, name, predict):
        super().__init__(name)
        self.result, self.ready = predict, True

    def predict(self, payload, headers=None):
        return get_predict_response(payload, self.result(get_predict_input(payload)), self.name)


server = kserve.ModelServer(enable_grpc=False)
for name, predict in {
    "flower": flower.predict,
    "flower-name": lambda data: names[flower.predict(data)].tolist(),
    "flower-probabilities": flower.predict_proba,
    "disease": disease.predict,
}.items():
    server.register_model(Model(name, predict))

listener = socket.create_server(("127.0.0.1", 0))
print("http://%s:%d" % listener.getsockname(), flush=True)
RESTServer("kserve.model_server:app", server.dataplane, server.model_repository_extension, 0).run([listener])
