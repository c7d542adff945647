# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""Prints DuckDB's CPU time for the SQL of a usage report, and its rows, as JSON.

The argument is the directory with a table's requests.
"""

import json
import sys
import time

import duckdb

SQL = """
SELECT day::VARCHAR, team, model, requests, failures, cancellations, input, cached, cache_write, output,
    duration[1], duration[2], first_token[1], first_token[2]
FROM (
    SELECT time::TIMESTAMP::DATE AS day, metadata['team'] AS team, model,
        sum(weight) AS requests,
        coalesce(sum(weight) FILTER (failed AND cancelled IS NULL), 0) AS failures,
        coalesce(sum(weight) FILTER (cancelled IS NOT NULL), 0) AS cancellations,
        sum(weight * input_tokens) AS input,
        sum(weight * cached_tokens) AS cached,
        sum(weight * cache_write_tokens) AS cache_write,
        sum(weight * output_tokens) AS output,
        quantile_disc(duration_ms, [0.5, 0.95]) FILTER (NOT failed) AS duration,
        quantile_disc(first_token_ms, [0.5, 0.95]) FILTER (NOT failed) AS first_token
    FROM (SELECT *, greatest(sampled_rate, 1) AS weight FROM read_parquet(?, hive_partitioning = false))
    GROUP BY ALL
)
ORDER BY day, team, model
"""

database = duckdb.connect()
database.execute("SET TimeZone = 'UTC'; SET enable_progress_bar = false")
start = time.process_time()
rows = database.execute(SQL, [f"{sys.argv[1]}/*/*.parquet"]).fetchall()
seconds = time.process_time() - start
cells = [["" if value is None else str(value) for value in row] for row in rows]
json.dump({"seconds": seconds, "rows": cells}, sys.stdout)
