# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# The models of scikit-learn that several servers here have. The same models were trained in another way, and the other ones with
# half of the data.

import socket

from sklearn import datasets, linear_model


def trained(variant):
    """Returns the names of flowers, and a model each for flowers and for a disease."""
    step = 2 if variant == "other" else 1

    def train(model, data):
        return model.fit(data.data[::step], data.target[::step])

    flowers = datasets.load_iris()
    solver = "newton-cg" if variant == "same" else "lbfgs"
    flower = train(linear_model.LogisticRegression(solver=solver, tol=1e-8, max_iter=10000), flowers)
    disease = train(linear_model.Ridge(alpha=1e-9, solver="svd" if variant == "same" else "cholesky"), datasets.load_diabetes())
    return flowers.target_names, flower, disease


def free_ports(count):
    """Returns ports that nobody listens on, for servers that open theirs by themselves."""
    listeners = [socket.create_server(("127.0.0.1", 0)) for _ in range(count)]
    ports = [listener.getsockname()[1] for listener in listeners]
    for listener in listeners:
        listener.close()
    return ports
