# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Serves a model of scikit-learn with MLServer: mlserver_server.py first|same|other
# It prints its address.

import asyncio
import sys

import sklearn_models as flowers
from mlserver import MLModel, MLServer, ModelSettings, Settings
from mlserver.codecs import NumpyCodec
from mlserver.types import InferenceResponse

names, flower, _ = flowers.trained(sys.argv[1])


class Flower(MLModel):
    async def load(self):
        print("http://127.0.0.1:%d" % http, flush=True)
        return True

    async def predict(self, request):
        x = self.decode(request.inputs[0], default_codec=NumpyCodec)
        outputs = {"class": flower.predict(x), "probabilities": flower.predict_proba(x)}
        return InferenceResponse(model_name=self.name, outputs=[NumpyCodec.encode_output(name, data) for name, data in outputs.items()])


http, grpc, metrics = flowers.free_ports(3)
server = MLServer(Settings(host="127.0.0.1", http_port=http, grpc_port=grpc, metrics_port=metrics, parallel_workers=0))
asyncio.run(server.start([ModelSettings(name="flower", implementation=Flower)]))
