# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Serves a model of scikit-learn with NVIDIA's Triton, on a CPU: triton_server.py first|same|other
# It prints its address.

import sys
import threading

import numpy as np
from pytriton.decorators import batch
from pytriton.model_config import ModelConfig, Tensor
from pytriton.triton import Triton, TritonConfig

import sklearn_models as flowers

names, flower, _ = flowers.trained(sys.argv[1])


@batch
def infer(x):
    return {"class": flower.predict(x).astype(np.int64)[:, None], "probabilities": flower.predict_proba(x)}


http, grpc, metrics = flowers.free_ports(3)
config = TritonConfig(http_address="127.0.0.1", http_port=http, grpc_address="127.0.0.1", grpc_port=grpc, metrics_port=metrics)
with Triton(config=config) as triton:
    triton.bind(
        model_name="flower",
        infer_func=infer,
        inputs=[Tensor(name="x", dtype=np.float64, shape=(4,))],
        outputs=[Tensor(name="class", dtype=np.int64, shape=(1,)), Tensor(name="probabilities", dtype=np.float64, shape=(3,))],
        config=ModelConfig(max_batch_size=16),
    )
    triton.run()
    print("http://127.0.0.1:%d" % http, flush=True)
    threading.Event().wait()
