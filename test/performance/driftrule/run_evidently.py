# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""Counts the alarms of Evidently's DataDriftPreset on every eleventh day of the files that prepare.py wrote.

Usage: run_evidently.py DIRECTORY
The reference is at most 30 000 rows of the preceding 28 days, because Evidently is slow.
"""

import sys
from pathlib import Path

import pandas as pd
from evidently import DataDefinition, Dataset, Report
from evidently.presets import DataDriftPreset

for name in "flights", "groceries":
    rows = pd.read_csv(Path(sys.argv[1]) / f"{name}.csv", parse_dates=["time"]).drop(columns="request")
    days = rows.pop("time").dt.floor("D")
    numbers = list(rows.select_dtypes("number"))
    categories = [column for column in rows if column not in numbers]
    counts = []
    for day in pd.date_range(days.min(), days.max())[28::11][:30]:
        current = rows[days == day].dropna(axis=1, how="all")  # Evidently rejects an empty column.
        reference = rows[(days < day) & (days >= day - pd.Timedelta(days=28))]
        reference = reference.sample(min(len(reference), 30_000), random_state=1)
        definition = DataDefinition(
            numerical_columns=[column for column in numbers if column in current],
            categorical_columns=[column for column in categories if column in current],
        )
        datasets = [Dataset.from_pandas(frame[current.columns], definition) for frame in (current, reference)]
        counts.append(Report([DataDriftPreset()]).run(*datasets).dict()["metrics"][0]["value"])
    print(
        f"{name}: of {len(counts)} days, Evidently finds a drifted feature on {sum(c['count'] > 0 for c in counts)},",
        f"and drift of the data set (half of the features) on {sum(c['share'] >= 0.5 for c in counts)}",
        flush=True,
    )
