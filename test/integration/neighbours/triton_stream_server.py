# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""Becomes the tritonserver program that nvidia-pytriton contains, and prints its gRPC and HTTP URLs before it is ready.

It serves triton_stream_model.py as "decoupled" and as "ordinary".

Usage: triton_stream_server.py EMPTY_DIRECTORY
"""

import os
import shutil
import sys
import sysconfig
from pathlib import Path

import sklearn_models

CONFIG = """
backend: "python"
input [{name: "text_input" data_type: TYPE_STRING dims: [1]}]
output [{name: "text_output" data_type: TYPE_STRING dims: [1]}]
"""
MODELS = {
    "decoupled": "model_transaction_policy {decoupled: true} instance_group [{kind: KIND_CPU}]",
    # With two instances, a request can overtake another.
    "ordinary": "instance_group [{kind: KIND_CPU count: 2}]",
}

packages = Path(sysconfig.get_path("purelib"))
triton = packages / "pytriton/tritonserver"
stub = triton / "python_backend_stubs" / sysconfig.get_python_version() / "triton_python_backend_stub"
repository = Path(sys.argv[1])
for name, config in MODELS.items():
    model = repository / name
    (model / "1").mkdir(parents=True)
    (model / "config.pbtxt").write_text(CONFIG + config)
    shutil.copy(Path(__file__).with_name("triton_stream_model.py"), model / "1/model.py")

backend = triton / "backends/python"
if not (backend / stub.name).exists():  # It cannot be overwritten while another Triton runs it.
    Path(shutil.copy(stub, backend)).chmod(0o755)
program = triton / "bin/tritonserver"
program.chmod(0o755)
# The models find NumPy through the PATH.
os.environ["PATH"] = os.path.dirname(sys.executable) + os.pathsep + os.environ["PATH"]
os.environ["LD_LIBRARY_PATH"] = str(packages / "nvidia_pytriton.libs")
grpc_port, http_port = sklearn_models.free_ports(2)
print(f"gRPC: http://127.0.0.1:{grpc_port}\nHTTP: http://127.0.0.1:{http_port}", flush=True)
flags = {
    "model-repository": repository,
    "backend-directory": triton / "backends",
    "allow-metrics": "false",
    "grpc-address": "127.0.0.1",
    "grpc-port": grpc_port,
    "http-address": "127.0.0.1",
    "http-port": http_port,
}
os.execv(program, [program, *(f"--{name}={value}" for name, value in flags.items())])
