# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""Searches for an absent word with ClickHouse in its own table, without a text index, and with DuckDB in the files.

The arguments are the directory with a table's requests, and the word. The last line has the CPU times, as JSON.
"""

import json
import sys
import time

import clickhouse


def measure(count, sql):
    start = time.process_time()
    if int(count(sql)) != 0:
        raise ValueError(f"{sql} found rows")
    return time.process_time() - start


def search_clickhouse(directory, word):
    run = clickhouse.connect(directory)
    run("SYSTEM STOP MERGES")
    run("SELECT count() FROM x")
    conditions = [f"{clickhouse.BODIES} LIKE '%{word}%'", f"request ILIKE '%{word}%' OR response ILIKE '%{word}%'"]
    return min(measure(run, f"SELECT count() FROM x WHERE {condition}") for condition in conditions)


def search_duckdb(table, word):
    import duckdb  # ClickHouse's processes do not load it.

    duckdb.execute("SET enable_progress_bar = false")
    sql = f"""SELECT count(*) FROM read_parquet('{table}/*/*.parquet')
        WHERE contains(lower(request), '{word}') OR contains(lower(response), '{word}')"""
    return measure(lambda sql: duckdb.execute(sql).fetchone()[0], sql)


if __name__ == "__main__":
    table, word = sys.argv[1:]
    with clickhouse.workspace() as (directory, pool):
        pool.apply(clickhouse.load, (directory, table))
        seconds = {"ClickHouse": pool.apply(search_clickhouse, (directory, word))}
        seconds["DuckDB"] = pool.apply(search_duckdb, (table, word))
    json.dump(seconds, sys.stdout)
