# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs SQL queries over the Parquet files of an inference table, which they see as the view "exchanges".

Usage: query_parquet.py duckdb|chdb|polars|pandas|fastparquet|daft|spark TABLE_DIR QUERY...

For each query, it prints all values of the result on one line.
"""

import glob
import re
import sys

engine, table_dir, *queries = sys.argv[1:]
file_pattern = table_dir + "/requests/month=*/*.parquet"

# Each open_* function returns a function that runs a query and returns its rows. The engines are imported inside them,
# because they are installed in different environments.


def open_duckdb():
    import duckdb

    duckdb.execute("SET TimeZone = 'UTC'")
    duckdb.execute(f"CREATE VIEW exchanges AS FROM read_parquet('{file_pattern}', union_by_name = true)")
    return lambda query: duckdb.execute(query).fetchall()


def open_clickhouse():
    from chdb.dbapi import connect

    cursor = connect().cursor()
    cursor.execute(
        f"CREATE VIEW exchanges AS SELECT * FROM file('{file_pattern}') SETTINGS schema_inference_mode = 'union'"
    )

    def run_query(query):
        row_count = cursor.execute(query)
        return cursor.fetchall() if row_count else []

    return run_query


def open_polars():
    import polars

    frames = [polars.scan_parquet(path) for path in sorted(glob.glob(file_pattern))]
    exchanges = polars.concat(frames, how="diagonal")
    return lambda query: polars.SQLContext(exchanges=exchanges).execute(query).collect().rows()


def open_pandas(reader="pyarrow"):
    import sqlite3

    import pandas

    # pandas has no SQL, so the data frame that it has read is queried through SQLite.
    exchanges = pandas.concat(pandas.read_parquet(path, engine=reader) for path in glob.glob(file_pattern))
    database = sqlite3.connect(":memory:")
    exchanges.assign(metadata=exchanges.metadata.map(str)).to_sql("exchanges", database)
    return lambda query: database.execute(query).fetchall()


def open_daft():
    import functools

    import daft

    frames = [daft.read_parquet(path) for path in sorted(glob.glob(file_pattern))]
    exchanges = functools.reduce(daft.DataFrame.union_all_by_name, frames)

    def run_query(query):
        # Daft does not compare a timestamp with a string.
        query = re.sub(r"'(\d{4}-\d\d-\d\d [\d:]{8})'", r"TIMESTAMP '\1 +00:00'", query)
        return [row.values() for row in daft.sql(query, exchanges=exchanges).to_pylist()]

    return run_query


def open_spark():
    from pyspark.sql import SparkSession

    config = {
        "spark.sql.session.timeZone": "UTC",
        "spark.ui.enabled": False,
        "spark.driver.host": "127.0.0.1",
    }
    spark = SparkSession.builder.config(map=config).getOrCreate()
    # Spark rejects table_dir itself, because head/ is not a partition.
    spark.read.parquet(file_pattern, mergeSchema=True).createTempView("exchanges")
    return lambda query: spark.sql(query).collect()


ENGINES = {
    "duckdb": open_duckdb,
    "chdb": open_clickhouse,
    "polars": open_polars,
    "pandas": open_pandas,
    "fastparquet": lambda: open_pandas("fastparquet"),
    "daft": open_daft,
    "spark": open_spark,
}

run_query = ENGINES[engine]()
for query in queries:
    rows = run_query(query) or []
    print(*(value for row in rows for value in row))
