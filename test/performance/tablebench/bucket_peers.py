# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""Searches the files in a bucket for a word, with the default settings of Polars or ClickHouse.

The arguments are the engine, the S3 endpoint, BUCKET/PATH of a table's requests, the word, and the correlation ID of
its only match. The output has columns of the report, as JSON. Its times omit the start of the engine.
"""

import json
import os
import pathlib
import re
import sys
import time


def prepare_polars(endpoint, path, word):
    import polars

    options = {"aws_endpoint_url": endpoint, "aws_allow_http": "true"}
    rows = polars.scan_parquet(f"s3://{path}/*/*.parquet", storage_options=options, credential_provider=None)
    matches = polars.any_horizontal(polars.col("request", "response").str.contains("(?i)" + re.escape(word)))
    return lambda: rows.filter(matches).select("correlation_id").collect().to_series().to_list()


def prepare_clickhouse(endpoint, path, word):
    from chdb import session

    database = session.Session()
    key, secret = os.environ["AWS_ACCESS_KEY_ID"], os.environ["AWS_SECRET_ACCESS_KEY"]
    sql = f"""SELECT correlation_id FROM s3('{endpoint}/{path}/*/*.parquet', '{key}', '{secret}', Parquet)
        WHERE positionCaseInsensitive(request, '{word}') > 0 OR positionCaseInsensitive(response, '{word}') > 0"""
    return lambda: database.query(sql, "TSVRaw").bytes().decode().split()


if __name__ == "__main__":
    engine, *arguments, want = sys.argv[1:]
    search = {"Polars": prepare_polars, "ClickHouse": prepare_clickhouse}[engine](*arguments)
    start, cpu_start = time.monotonic(), time.process_time()
    found = search()
    figures = {"wall s": time.monotonic() - start, "CPU s": time.process_time() - cpu_start}
    if found != [want]:
        raise ValueError(f"found {found}, want {want}")
    figures["peak MiB"] = int(re.search(r"VmHWM:\s*(\d+)", pathlib.Path("/proc/self/status").read_text())[1]) / 1024
    json.dump(figures, sys.stdout)
