# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""Measures ClickHouse on the busy day of tablebench, for the targets in report.go.

    pip install chdb==4.5.1 chdb-core==26.11.1
    python clickhouse.py bin/tablebench/1000000/baseline/day

chDB is ClickHouse's engine in a process, so the process's CPU time is that of the engine.
"""

import contextlib
import multiprocessing
import sys
import tempfile
import time

from chdb import session

LABELS = "namespace service source model response_model path method finish_reason agent request_type response_type"
BODIES = "lower(concat(request, ' ', response))"
NEEDLE = r"'%invoice\\_1101.pdf%'"
SIZE = "SELECT round(sum(bytes_on_disk) / 1e6) FROM system.parts WHERE active AND table = 'x'"

QUERIES = {
    "chart": """SELECT toStartOfMinute(time), count(), countIf(failed), quantiles(0.5, 0.99)(duration_ms),
        sumMap(map(metadata['team'], input_tokens + output_tokens)) FROM x GROUP BY 1 ORDER BY 1""",
    "lookup by ID": """SELECT correlation_id FROM x
        WHERE '{id}' IN (correlation_id, request_id, response_id, trace_id)""",
    "rare word, scan": f"SELECT correlation_id FROM x WHERE request ILIKE {NEEDLE} OR response ILIKE {NEEDLE}",
    "rare word, LIKE": f"SELECT correlation_id FROM x WHERE {BODIES} LIKE {NEEDLE}",
    "rare word, whole tokens": f"""SELECT correlation_id FROM x
        WHERE hasAllTokens({BODIES}, 'invoice_1101.pdf') AND {BODIES} LIKE {NEEDLE}""",
    "absent part of a word": f"SELECT correlation_id FROM x WHERE {BODIES} LIKE '%zebrafish%'",
}


def connect(directory):
    database = session.Session(f"{directory}/data?config-file={directory}/config.xml")
    database.query("SET max_threads = 2, use_query_condition_cache = 0, use_hive_partitioning = 0")
    return lambda sql: database.query(sql, "TSVRaw").bytes().decode().strip()


def measure(name, run, sql):
    start = time.process_time()
    rows = run(sql).splitlines()
    print(f"{name}: {time.process_time() - start:.3f} s, {len(rows)} rows", flush=True)


def load(directory, table):
    run = connect(directory)
    print("ClickHouse", run("SELECT version()"))
    files = f"file('{table}/*/*.parquet')"
    columns = []
    for line in run(f"DESCRIBE {files}").splitlines():
        name, kind = line.split("\t")[:2]
        if name == "metadata":
            kind = "Map(LowCardinality(String), String)"
        elif name in LABELS.split():
            kind = "LowCardinality(String)"
        elif kind.startswith("Nullable("):
            kind = kind.removeprefix("Nullable(").removesuffix(")")
        columns.append(f"`{name}` {kind} CODEC(ZSTD(1))")
    run(f"""CREATE TABLE x ({", ".join(columns)},
        INDEX ids correlation_id TYPE bloom_filter(0.001) GRANULARITY 1,
        INDEX conversations conversation_id TYPE bloom_filter(0.001) GRANULARITY 1,
        INDEX users user_id TYPE bloom_filter GRANULARITY 1)
        ENGINE MergeTree PARTITION BY toYYYYMM(time)
        ORDER BY (toStartOfHour(time), namespace, conversation_id, time)""")

    measure("load", run, f"INSERT INTO x SELECT * FROM {files} SETTINGS min_insert_block_size_bytes = 600000000")
    print("MB:", run(SIZE), flush=True)


def add_text_index(directory):
    """Returns the ID of the exchange that has the rare word."""
    run = connect(directory)
    run(f"ALTER TABLE x ADD INDEX words {BODIES} TYPE text(tokenizer = 'splitByNonAlpha')")
    measure("text index", run, "ALTER TABLE x MATERIALIZE INDEX words SETTINGS mutations_sync = 2")
    print("MB with the text index:", run(SIZE))
    return run(QUERIES["rare word, whole tokens"])


def query(directory, exchange_id):
    run = connect(directory)
    run("SYSTEM STOP MERGES")
    run("SELECT count() FROM x")
    for name, sql in QUERIES.items():
        measure(name, run, sql.format(id=exchange_id))


@contextlib.contextmanager
def workspace():
    """Yields a directory for a database, and a pool that runs each task in a new process, with cold caches."""
    with tempfile.TemporaryDirectory() as directory:
        with open(f"{directory}/config.xml", "w") as config:
            config.write("<clickhouse><send_crash_reports><enabled>false</enabled></send_crash_reports></clickhouse>")
        with multiprocessing.get_context("spawn").Pool(1, maxtasksperchild=1) as pool:
            yield directory, pool


def main():
    with workspace() as (directory, pool):
        pool.apply(load, (directory, sys.argv[1]))
        exchange_id = pool.apply(add_text_index, (directory,))
        pool.apply(query, (directory, exchange_id))


if __name__ == "__main__":
    main()
