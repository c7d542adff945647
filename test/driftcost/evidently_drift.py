# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""Measures Evidently's DataDriftPreset on data like that of driftcost. The argument is the rows on each side."""

import os
import resource
import sys
import time

os.environ["DO_NOT_TRACK"] = "1"

import numpy as np
import pandas as pd
from evidently import Report
from evidently.presets import DataDriftPreset

rows = int(sys.argv[1])
random = np.random.default_rng(1)
names = [f"feature_{i}" for i in range(30)]
reference, current = (pd.DataFrame(random.normal(size=(rows, 30)).round(4), columns=names) for _ in range(2))
current["feature_7"] += 0.5

start = time.process_time()
result = Report([DataDriftPreset()]).run(current, reference)
seconds = time.process_time() - start

drifted = result.dict()["metrics"][0]["value"]["count"]
if drifted != 1:
    sys.exit(f"{drifted} features drifted, want 1")
print(f"{seconds:.1f} s of CPU, {resource.getrusage(resource.RUSAGE_SELF).ru_maxrss >> 10} MiB at the peak")
