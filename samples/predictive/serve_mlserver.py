# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""Serves the model with MLServer, in the V2 protocol over REST and gRPC."""

import argparse
import asyncio

from mlserver import MLModel, MLServer, ModelSettings, Settings
from mlserver.codecs import NumpyCodec
from mlserver.types import InferenceResponse

import model


class TumorModel(MLModel):
    async def load(self):
        self.classifier = model.train()
        return True

    async def predict(self, request):
        features = self.decode_request(request).to_numpy(dtype=float)
        output = NumpyCodec.encode_output("prediction", self.classifier.predict(features))
        return InferenceResponse(model_name=self.name, outputs=[output])


parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--port", type=int, default=8080)
parser.add_argument("--grpc-port", type=int, default=8081)
args = parser.parse_args()

settings = Settings(
    host="127.0.0.1", http_port=args.port, grpc_port=args.grpc_port, metrics_endpoint=None, parallel_workers=0
)
asyncio.run(MLServer(settings).start([ModelSettings(name="tumors", implementation=TumorModel)]))
