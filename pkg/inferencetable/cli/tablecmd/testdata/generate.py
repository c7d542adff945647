# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""Writes one data frame as references and as requests. Needs pandas, pyarrow, polars and duckdb."""

import datetime
import decimal

import duckdb
import pandas as pd
import polars as pl

frame = pd.DataFrame({
    "single": pd.array([0.1, 1 / 3, 0.7, 5.1], "float32"),
    "half": pd.Series([0.1, 1 / 3, 0.7, 5.1], dtype="float16"),
    "double": [0.1, 1 / 3, 0.7, 5.1],
    "flag": [True, False, True, False],
    "id": [2**53 + 1, 2**53 + 3, -(2**60), 7],
    "unsigned": pd.Series([2**64 - 1, 2**63, 1, 2], dtype="uint64"),
    "postcode": ["01067", "10115", "80331", "SW1A"],
    "size": pd.Categorical(["S", "M", None, "M"]),
    "children": pd.array([0, None, 2, 3], "Int64"),
    "member": pd.array([True, None, False, True], "boolean"),
    "price": [decimal.Decimal(text) for text in ["1.10", "2.35", "0.10", "19.99"]],
    "born": [datetime.date(year, 2, 1) for year in [1960, 1980, 1990, 2000]],
    "seen": pd.to_datetime([f"2025-0{month}-01 12:30:00.25" for month in [1, 2, 3, 4]]),
})
frame.to_json("epoch.json", orient="split", index=False, date_format="epoch")
frame.to_json("iso.json", orient="split", index=False, date_format="iso")
# The test repeats the rows of these.
frame.to_csv("pandas.csv")
pl.from_pandas(frame).write_csv("polars.csv")

frame = pd.concat([frame] * 100)
frame.to_parquet("pandas-v1.parquet", data_page_version="1.0")
frame.to_parquet("pandas-v2.parquet", data_page_version="2.0")
pl.read_parquet("pandas-v2.parquet").write_parquet("polars.parquet")
duckdb.sql("COPY (FROM 'pandas-v2.parquet') TO 'duckdb.parquet'")
duckdb.sql("COPY (SELECT *, [0, 1] AS prediction FROM 'pandas-v2.parquet') TO 'list.parquet'")
