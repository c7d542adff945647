# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""Prints DuckDB's CPU time for the numbers of the web UI's charts, and the requests that it counted, as JSON.

The arguments are the directory with a table's requests, and the length of a time step in seconds. Unlike the charts,
the query does not check whether several services logged the same request.
"""

import json
import sys
import time

import duckdb

SQL = """
SELECT sum(coalesce(sampled_rate, 1)), time_bucket(INTERVAL {step} SECOND, time), metadata['team'], sum(failed::INT),
    approx_quantile(duration_ms, [0.5, 0.95]), sum(input_tokens), sum(output_tokens)
FROM read_parquet('{directory}/*/*.parquet')
GROUP BY ALL
"""

database = duckdb.connect()
# DuckDB needs the least CPU time with one thread.
database.execute("SET threads = 1; SET enable_progress_bar = false")
start = time.process_time()
rows = database.execute(SQL.format(directory=sys.argv[1], step=int(sys.argv[2]))).fetchall()
seconds = time.process_time() - start
json.dump({"seconds": seconds, "requests": sum(row[0] for row in rows)}, sys.stdout)
