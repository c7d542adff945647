# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""Sends 1000 rows that the model was not trained on, and appends their true classes to labels.csv."""

import argparse
import csv
import json
import math
import urllib.request
import uuid

import numpy

import model

REQUESTS = 100
ROWS_PER_REQUEST = 10


def break_features(rows, random):
    """Does what a bad release of a data pipeline might do."""
    rows["radius"] -= 4
    rows["texture"] -= 6
    rows["concavity"] = 0.0
    rows.loc[random.random(len(rows)) < 0.6, "area"] = numpy.nan


def with_nulls(values):
    """JSON has no NaN."""
    return [None if math.isnan(value) else value for value in values]


def post(url, request_id, body):
    headers = {"Content-Type": "application/json", "X-Request-Id": request_id}
    urllib.request.urlopen(urllib.request.Request(url, json.dumps(body).encode(), headers), timeout=60).read()


def send_v1(address, request_id, rows):
    """Sends a list of values per row, without names."""
    instances = [with_nulls(row) for row in rows.to_numpy().tolist()]
    post(f"http://{address}/v1/models/tumors:predict", request_id, {"instances": instances})


def send_v2(address, request_id, rows):
    """Sends a named tensor per feature."""
    inputs = [{"name": name, "shape": [len(rows)], "datatype": "FP64", "data": with_nulls(rows[name])} for name in rows]
    body = {"parameters": {"content_type": "pd"}, "inputs": inputs}
    post(f"http://{address}/v2/models/tumors/infer", request_id, body)


def send_grpc(address, request_id, rows):
    """Is send_v2 over gRPC. It needs the package mlserver."""
    import grpc
    from mlserver.grpc import dataplane_pb2, dataplane_pb2_grpc

    inputs = [
        {"name": name, "shape": [len(rows), 1], "datatype": "FP64", "contents": {"fp64_contents": rows[name].tolist()}}
        for name in rows
    ]
    request = dataplane_pb2.ModelInferRequest(
        model_name="tumors", parameters={"content_type": {"string_param": "pd"}}, inputs=inputs
    )
    with grpc.insecure_channel(address) as channel:
        stub = dataplane_pb2_grpc.GRPCInferenceServiceStub(channel)
        stub.ModelInfer(request, metadata=[("x-request-id", request_id)], timeout=60)


senders = {"v1": send_v1, "v2": send_v2, "grpc": send_grpc}

parser = argparse.ArgumentParser(description=__doc__)
parser.add_argument("--address", default="127.0.0.1:9081", help="host and port that sidenote dev prints")
parser.add_argument("--protocol", choices=senders, default="v2")
parser.add_argument("--broken", action="store_true", help="break four of the ten features")
parser.add_argument("--seed", type=int, default=0, help="selects the rows")
args = parser.parse_args()

random = numpy.random.default_rng([args.seed, args.broken])
with open("labels.csv", "a", newline="") as file:
    labels = csv.writer(file)
    if file.tell() == 0:
        labels.writerow(["request_id", "row", "label"])

    for _ in range(REQUESTS):
        positions = random.integers(len(model.test_features), size=ROWS_PER_REQUEST)
        rows = model.test_features.iloc[positions].reset_index(drop=True)
        if args.broken:
            break_features(rows, random)

        request_id = str(uuid.uuid4())
        senders[args.protocol](args.address, request_id, rows)
        labels.writerows([request_id, row, label] for row, label in enumerate(model.test_labels.iloc[positions]))

print(f"Sent {REQUESTS * ROWS_PER_REQUEST} rows in {REQUESTS} requests")
