#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Library: github.com/kserve/kserve v0.20.0, the batcher of its agent.
#
# A model behind the batcher answers 500. One expects the client to get that
# status. It gets 200, with the model's error as a string in "message", so
# status-based metrics and loggers count a success. The model also never sees
# the request's fields beside "instances", or its Content-Type.
#
# What to do: treat "predictions": null from a batched model as a failure.
#
# The output, which this script compares:
# > the model got {"instances":[[1,2]]} with the Content-Type ""
# > the client got 200 {"message":"out of memory\n","batchId":"","predictions":null}

set -o errexit -o nounset -o pipefail

tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT

# -trimpath: a later run can reuse what this one compiles.
export GOMODCACHE=$tmp/modules GOFLAGS="${GOFLAGS:-} -modcacherw -trimpath"

cat >"$tmp/main.go" <<'EOF'
package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/kserve/kserve/pkg/batcher"
	"go.uber.org/zap"
)

func model(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	fmt.Printf("the model got %s with the Content-Type %q\n", body, r.Header.Get("Content-Type"))
	http.Error(w, "out of memory", http.StatusInternalServerError)
}

func main() {
	body := strings.NewReader(`{"instances":[[1,2]],"parameters":{"threshold":0.9}}`)
	request := httptest.NewRequest(http.MethodPost, "/v1/models/iris:predict", body)
	request.Header.Set("Content-Type", "application/json")
	response := httptest.NewRecorder()
	batcher.New(1, 10, http.HandlerFunc(model), zap.NewNop().Sugar()).ServeHTTP(response, request)
	fmt.Println("the client got", response.Code, response.Body)
}
EOF

go -C "$tmp" mod init finding
go -C "$tmp" get github.com/kserve/kserve/pkg/batcher@v0.20.0
go -C "$tmp" run main.go | diff <(sed -n 's/^# > //p' "$0") -
