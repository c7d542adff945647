# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs SQL queries with Daft over a table of the local Iceberg catalog, which they see as the view "exchanges".

Usage: query_catalog.py TABLE QUERY...

For each query, it prints all values of the result on one line. Daft finds columns by their field IDs only.
"""

import sys

import daft
from pyiceberg.catalog.rest import RestCatalog

table_name, *queries = sys.argv[1:]

# The account is in samples/analysts/identities.json.
properties = {
    "uri": "http://localhost:8181",
    "warehouse": "warehouse",
    "credential": "sidenote:sidenote-secret",
    "s3.endpoint": "http://localhost:8333",
    "s3.region": "us-east-1",
    "s3.access-key-id": "sidenote",
    "s3.secret-access-key": "sidenote-secret",
}
exchanges = daft.read_iceberg(RestCatalog("company", **properties).load_table(table_name))
for query in queries:
    rows = daft.sql(query, exchanges=exchanges).to_pylist()
    print(*(value for row in rows for value in row.values()))
