# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""Writes the same rows in several encodings, for TestFilesOfPyArrow. Needs pyarrow 27."""

import pyarrow as pa
import pyarrow.parquet as pq

NOON = 1_797_854_400_000_000


def row(i):
    # The booleans have runs whose lengths are no multiples of 8.
    x = {
        "time": NOON + i * i,
        "status": 200 + i // 50,
        "query_partial": i % 3 == 0 or None,
        "redacted": i % 37 > 10 or None,
        "request": f"request é {i}",
        "request_binary": bytes([0xFF, i % 256]),
        "metadata": {},
    }
    if i % 29 > 2:
        x.update(failed=i // 21 % 2 == 0, duration_ms=(i - 100) << (i % 50), service=f"service-{i // 7}")
    if i % 5 > 0:
        x["metadata"] = {f"key{i % 4}": "value", "team": str(i // 9)}
    return x


schema = pa.schema({
    "time": pa.timestamp("us", "UTC"),
    "duration_ms": pa.int64(),
    "status": pa.int64(),
    "failed": pa.bool_(),
    "query_partial": pa.bool_(),
    "redacted": pa.bool_(),
    "service": pa.string(),
    "model": pa.string(),
    "request": pa.string(),
    "request_binary": pa.binary(),
    "metadata": pa.map_(pa.string(), pa.string()),
})
table = pa.Table.from_pylist([row(i) for i in range(300)], schema)

integers = ["time", "duration_ms", "status"]
small_pages = {"data_page_size": 1, "write_batch_size": 70, "store_schema": False, "write_statistics": False}
for name, options in {
    "default": {},
    "pages-v1": {**small_pages, "data_page_version": "1.0", "version": "1.0", "compression": "gzip",
                 "dictionary_pagesize_limit": 1000},
    "pages-v2": {**small_pages, "data_page_version": "2.0", "compression": "zstd", "write_page_index": True,
                 "write_page_checksum": True, "row_group_size": 200},
    "delta": {**small_pages, "data_page_version": "2.0", "compression": "lz4", "use_dictionary": False,
              "column_encoding": {**dict.fromkeys(integers, "DELTA_BINARY_PACKED"), "request": "DELTA_BYTE_ARRAY",
                                  "service": "DELTA_LENGTH_BYTE_ARRAY", "model": "DELTA_BYTE_ARRAY"}},
    "byte-stream-split": {**small_pages, "compression": "brotli", "use_dictionary": False,
                          "column_encoding": dict.fromkeys(integers, "BYTE_STREAM_SPLIT")},
}.items():
    pq.write_table(table, f"pyarrow-{name}.parquet", **options)
