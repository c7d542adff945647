#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Installs Trino, its Java and SeaweedFS, unless they are there. Needs Maven and micromamba.
#
# Usage: install-trino.sh DIRECTORY

set -o errexit -o nounset -o pipefail

# 476 is the last version whose server is on Maven Central.
readonly trino_version=476

mkdir -p "${1:?Usage: install-trino.sh DIRECTORY}"
cd "$1"

# unpack ARTIFACT TYPE unpacks one of Trino's archives into the current directory.
unpack() {
  echo "trino: installing $1"
  mvn --quiet --batch-mode org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy \
    -Dartifact="io.trino:$1:$trino_version:$2" -DoutputDirectory=.
  local archive=$1-$trino_version.$2
  if [[ $2 == zip ]]; then
    conda/bin/jar --extract --file="$archive"
  else
    tar --extract --file="$archive"
  fi
  rm "$archive"
}

if [[ ! -x conda/bin/java ]]; then
  echo 'trino: installing Java and SeaweedFS'
  micromamba create --quiet --yes --prefix "$PWD/conda" --channel conda-forge openjdk=25.0.2 seaweedfs=4.18
fi
if [[ ! -d server ]]; then
  unpack trino-server-core tar.gz
  unpack trino-iceberg zip
  # Each plugin adds to the time of a start.
  rm -r "trino-server-core-$trino_version"/plugin/*
  mv "trino-iceberg-$trino_version" "trino-server-core-$trino_version/plugin/iceberg"
  mv "trino-server-core-$trino_version" server
fi
