# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Serves a model of scikit-learn with MLflow: mlflow_server.py first|same|other
# It prints its address.

import os
import sys
import tempfile

import sklearn_models as flowers
import mlflow

names, flower, _ = flowers.trained(sys.argv[1])
folder = tempfile.mkdtemp() + "/model"
mlflow.sklearn.save_model(flower, folder)
(port,) = flowers.free_ports(1)
print("http://127.0.0.1:%d" % port, flush=True)
program = os.path.join(os.path.dirname(sys.executable), "mlflow")
os.environ["PATH"] = os.path.dirname(sys.executable) + os.pathsep + os.environ["PATH"]
os.execv(program, [program, "models", "serve", "--model-uri", folder, "--host", "127.0.0.1", "--port", str(port), "--workers", "1", "--env-manager", "local"])
