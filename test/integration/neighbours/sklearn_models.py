# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""The scikit-learn models that the KServe, MLServer, MLflow and Triton scripts serve, and a helper for their ports.

Each model comes in three variants:

    baseline    trained on the whole data set
    equivalent  trained on the same data with another solver
    different   trained on half of the data
"""

import socket

from sklearn import datasets, linear_model


def train_iris_classifier(variant):
    """Returns a logistic regression for the iris data set."""
    solver = "newton-cg" if variant == "equivalent" else "lbfgs"
    model = linear_model.LogisticRegression(solver=solver, tol=1e-8, max_iter=10000)
    return _fit(model, datasets.load_iris(), variant)


def train_diabetes_regressor(variant):
    """Returns a ridge regression for the diabetes data set."""
    solver = "svd" if variant == "equivalent" else "cholesky"
    model = linear_model.Ridge(alpha=1e-9, solver=solver)
    return _fit(model, datasets.load_diabetes(), variant)


def iris_class_names():
    """Returns a NumPy array of the species names, indexed by class."""
    return datasets.load_iris().target_names


def free_ports(count):
    """Returns unused loopback ports, for servers that cannot be given an open socket."""
    listeners = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
    ports = [listener.getsockname()[1] for listener in listeners]
    for listener in listeners:
        listener.close()
    return ports


def _fit(model, dataset, variant):
    step = 2 if variant == "different" else 1
    return model.fit(dataset.data[::step], dataset.target[::step])
