# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Asks DuckDB, ClickHouse, Polars, pandas or Spark about a folder with Parquet files: read.py READER FOLDER QUERY...
# It prints the values of each answer on a line.

import glob
import sys

reader, folder, *queries = sys.argv[1:]
files = folder + "/day=*/*.parquet"
if reader == "duckdb":
    import duckdb

    duckdb.execute(f"SET TimeZone = 'UTC'; CREATE VIEW exchanges AS FROM read_parquet('{files}', union_by_name = true)")
    ask = lambda query: duckdb.execute(query).fetchall()
elif reader == "chdb":
    from chdb.dbapi import connect

    clickhouse = connect().cursor()
    clickhouse.execute(f"CREATE VIEW exchanges AS SELECT * FROM file('{files}') SETTINGS schema_inference_mode = 'union'")
    ask = lambda query: clickhouse.execute(query) and clickhouse.fetchall()
elif reader == "polars":
    import polars

    exchanges = polars.concat([polars.scan_parquet(file) for file in sorted(glob.glob(files))], how="diagonal")
    ask = lambda query: polars.SQLContext(exchanges=exchanges).execute(query).collect().rows()
elif reader == "pandas":
    import sqlite3

    import pandas

    # pandas has no SQL, so SQLite asks what it has read.
    exchanges = pandas.concat(map(pandas.read_parquet, glob.glob(files)))
    database = sqlite3.connect(":memory:")
    exchanges.assign(metadata=exchanges.metadata.map(str)).to_sql("exchanges", database)
    ask = lambda query: database.execute(query).fetchall()
elif reader == "spark":
    from pyspark.sql import SparkSession

    spark = SparkSession.builder.config(map={"spark.sql.session.timeZone": "UTC", "spark.ui.enabled": False, "spark.driver.host": "127.0.0.1"}).getOrCreate()
    spark.read.parquet(folder, mergeSchema=True).createTempView("exchanges")
    ask = lambda query: spark.sql(query).collect()

for query in queries:
    print(*(value for row in ask(query) or () for value in row))
