# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""Serves a scikit-learn model with NVIDIA Triton on a CPU, and prints its URL.

Usage: triton_server.py baseline|equivalent|different
"""

import sys
import threading

import numpy as np
from pytriton.decorators import batch
from pytriton.model_config import ModelConfig, Tensor
from pytriton.triton import Triton, TritonConfig

import sklearn_models

classifier = sklearn_models.train_iris_classifier(sys.argv[1])


@batch
def infer(x):
    # The parameter must have the name of the input tensor.
    return {
        "class": classifier.predict(x).astype(np.int64)[:, None],
        "probabilities": classifier.predict_proba(x),
    }


http_port, grpc_port, metrics_port = sklearn_models.free_ports(3)
config = TritonConfig(
    http_address="127.0.0.1",
    http_port=http_port,
    grpc_address="127.0.0.1",
    grpc_port=grpc_port,
    metrics_port=metrics_port,
)
with Triton(config=config) as triton:
    triton.bind(
        model_name="iris",
        infer_func=infer,
        inputs=[Tensor(name="x", dtype=np.float64, shape=(4,))],
        outputs=[
            Tensor(name="class", dtype=np.int64, shape=(1,)),
            Tensor(name="probabilities", dtype=np.float64, shape=(3,)),
        ],
        config=ModelConfig(max_batch_size=16),
    )
    triton.run()
    print(f"http://127.0.0.1:{http_port}", flush=True)
    threading.Event().wait()
