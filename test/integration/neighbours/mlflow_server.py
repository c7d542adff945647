# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""Serves a scikit-learn model with MLflow, and prints its URL.

Usage: mlflow_server.py baseline|equivalent|different
"""

import os
import sys
import tempfile

import mlflow

import sklearn_models

classifier = sklearn_models.train_iris_classifier(sys.argv[1])
model_dir = os.path.join(tempfile.mkdtemp(), "model")
mlflow.sklearn.save_model(classifier, model_dir)

(port,) = sklearn_models.free_ports(1)
print(f"http://127.0.0.1:{port}", flush=True)

venv_bin_dir = os.path.dirname(sys.executable)
os.environ["PATH"] = venv_bin_dir + os.pathsep + os.environ["PATH"]
mlflow_cli = os.path.join(venv_bin_dir, "mlflow")
os.execv(
    mlflow_cli,
    [
        mlflow_cli, "models", "serve",
        "--model-uri", model_dir,
        "--host", "127.0.0.1",
        "--port", str(port),
        "--workers", "1",
        "--env-manager", "local",
    ],
)
