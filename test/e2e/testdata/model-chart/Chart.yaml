# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

apiVersion: v2
name: model
description: A logged Knative Service with its LoggerBinding, and a plain twin
version: 0.1.0
