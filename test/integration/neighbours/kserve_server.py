# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""Serves scikit-learn models with KServe's model server, and prints its URL.

Usage: kserve_server.py baseline|equivalent|different
"""

import socket
import sys

import kserve
from kserve.protocol.rest.server import RESTServer
from kserve.utils.utils import get_predict_input, get_predict_response

import sklearn_models


class FunctionModel(kserve.Model):
    """Serves a prediction function in the same way as KServe's sklearnserver."""

    def __init__(self, name, predict_fn):
        super().__init__(name)
        self.predict_fn = predict_fn
        self.ready = True

    def predict(self, payload, headers=None):
        result = self.predict_fn(get_predict_input(payload))
        return get_predict_response(payload, result, self.name)


variant = sys.argv[1]
classifier = sklearn_models.train_iris_classifier(variant)
regressor = sklearn_models.train_diabetes_regressor(variant)
class_names = sklearn_models.iris_class_names()


def predict_labels(instances):
    return class_names[classifier.predict(instances)].tolist()


server = kserve.ModelServer(enable_grpc=False)
server.register_model(FunctionModel("iris", classifier.predict))
server.register_model(FunctionModel("iris-labels", predict_labels))
server.register_model(FunctionModel("iris-probabilities", classifier.predict_proba))
server.register_model(FunctionModel("diabetes", regressor.predict))

listener = socket.create_server(("127.0.0.1", 0))
print("http://%s:%d" % listener.getsockname(), flush=True)
RESTServer("kserve.model_server:app", server.dataplane, server.model_repository_extension, 0).run([listener])
