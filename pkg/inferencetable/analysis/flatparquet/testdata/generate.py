# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""Writes the same data frame with several libraries. Needs pandas, pyarrow, polars and duckdb."""

import datetime
import decimal

import duckdb
import pandas as pd
import polars as pl
import pyarrow as pa
import pyarrow.parquet as pq


def column(values, arrow_type):
    # Long runs, so that booleans and levels are run-length encoded.
    return pa.array([value for value in values for _ in range(11)], arrow_type)


decimals = [decimal.Decimal("1.10"), None, decimal.Decimal("-2.35")]
table = pa.table({
    "int": column([-1, None, 3], pa.int64()),
    "int8": column([-1, None, 3], pa.int8()),
    "uint32": column([1, None, 2**32 - 1], pa.uint32()),
    "uint64": column([1, None, 2**63], pa.uint64()),
    "float": column([0.5, None, float("nan")], pa.float32()),
    "tags": column([["a", "b"], None, []], pa.list_(pa.string())),
    "text": column(["é", None, ""], pa.string()),
    "category": column(["a", None, "b"], pa.string()).dictionary_encode(),
    "bool": column([True, None, False], pa.bool_()),
    "decimal9": column(decimals, pa.decimal128(9, 2)),
    "decimal18": column(decimals, pa.decimal128(18, 2)),
    "decimal38": column(decimals, pa.decimal128(38, 2)),
    "time": column([datetime.datetime(2026, 1, 1)] * 3, pa.timestamp("us")),
    "date": column([datetime.date(2026, 1, 1)] * 3, pa.date32()),
    "bytes": column([b"\xff"] * 3, pa.binary()),
    "null": column([None] * 3, pa.null()),
})

pq.write_table(table, "pyarrow.parquet", row_group_size=20, store_schema=False)
pq.write_table(table, "pyarrow-v2.parquet", data_page_version="2.0", use_deprecated_int96_timestamps=True,
               store_schema=False)
frame = table.to_pandas(types_mapper={pa.int64(): pd.Int64Dtype(), pa.bool_(): pd.BooleanDtype()}.get)
frame.set_axis([i * i for i in range(len(frame))]).to_parquet("pandas.parquet")
pl.from_arrow(table).write_parquet("polars.parquet")
duckdb.sql("COPY (FROM 'pyarrow.parquet') TO 'duckdb.parquet'")
duckdb.sql("COPY (FROM 'pyarrow.parquet') TO 'duckdb-v2.parquet' (PARQUET_VERSION V2)")

# The directory spark has the files that Spark 4.1 writes for this, with shorter names:
# spark.read.parquet("duckdb.parquet").write.option("maxRecordsPerFile", 20).parquet("spark")
