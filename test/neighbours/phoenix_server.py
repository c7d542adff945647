# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Runs Phoenix on the loopback: phoenix_server.py PORT FOLDER

import asyncio
import os
import sys

os.environ.update(PHOENIX_HOST="127.0.0.1", PHOENIX_PORT=sys.argv[1], PHOENIX_WORKING_DIR=sys.argv[2], PHOENIX_TELEMETRY_ENABLED="false")

from phoenix.server.grpc_server import GrpcServer
from phoenix.server.main import main

# Its receiver for gRPC listens on all addresses, and no setting turns it off.
GrpcServer.__aenter__ = lambda _: asyncio.sleep(0)
sys.argv[1:] = ["serve", "--no-internet"]
main()
