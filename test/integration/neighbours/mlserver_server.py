# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""Serves a scikit-learn model with MLServer, and prints its URL.

Usage: mlserver_server.py baseline|equivalent|different
"""

import asyncio
import sys

from mlserver import MLModel, MLServer, ModelSettings, Settings
from mlserver.codecs import NumpyCodec
from mlserver.types import InferenceResponse

import sklearn_models

classifier = sklearn_models.train_iris_classifier(sys.argv[1])
http_port, grpc_port, metrics_port = sklearn_models.free_ports(3)


class IrisModel(MLModel):
    async def load(self):
        print(f"http://127.0.0.1:{http_port}", flush=True)
        return True

    async def predict(self, request):
        features = self.decode(request.inputs[0], default_codec=NumpyCodec)
        outputs = [
            NumpyCodec.encode_output("class", classifier.predict(features)),
            NumpyCodec.encode_output("probabilities", classifier.predict_proba(features)),
        ]
        return InferenceResponse(model_name=self.name, outputs=outputs)


settings = Settings(
    host="127.0.0.1",
    http_port=http_port,
    grpc_port=grpc_port,
    metrics_port=metrics_port,
    parallel_workers=0,
)
server = MLServer(settings)
asyncio.run(server.start([ModelSettings(name="iris", implementation=IrisModel)]))
