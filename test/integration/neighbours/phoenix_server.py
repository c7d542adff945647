# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

"""Runs Arize Phoenix on loopback.

Usage: phoenix_server.py PORT WORKING_DIR
"""

import asyncio
import os
import sys

# Configure Phoenix before it is imported.
os.environ.update(
    PHOENIX_HOST="127.0.0.1",
    PHOENIX_PORT=sys.argv[1],
    PHOENIX_WORKING_DIR=sys.argv[2],
    PHOENIX_TELEMETRY_ENABLED="false",
)

from phoenix.server.grpc_server import GrpcServer
from phoenix.server.main import main

# Disable the gRPC receiver. It listens on all interfaces, and there is no setting to turn it off.
GrpcServer.__aenter__ = lambda _: asyncio.sleep(0)

sys.argv[1:] = ["serve", "--no-internet"]
main()
