#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Runs a command beside MinIO, Garage, fake-gcs-server, Azurite and Iceberg's REST fixture, and installs those unless
# they are there. Needs Linux, Java, Maven, npm and micromamba. The data and the logs stay in DIRECTORY/run until the
# next run. If STORES_KEEP names a directory, they go there instead, and MinIO and the fixture resume with their data.
#
# Usage: run.sh DIRECTORY COMMAND...

set -o errexit -o nounset -o pipefail

readonly dir=${1:?Usage: run.sh DIRECTORY COMMAND...}
readonly run=${STORES_KEEP:-$dir/run}
export PATH=$dir/conda/bin:$PATH

# The fixture listens on all addresses, so it gets a network namespace. The PID namespace ends every server at the end.
if (($$ != 1)); then
  if [[ ! -d $dir/conda ]]; then
    micromamba create --quiet --yes --prefix "$dir/conda" --channel conda-forge \
      minio-server=2025.01.20.14.49.07 garage=2.2.0
  fi
  if [[ ! -d $dir/lib ]]; then
    mvn --quiet --batch-mode --file "$(dirname "$0")/pom.xml" enforcer:enforce \
      dependency:copy-dependencies -DoutputDirectory="$dir/lib"
  fi
  if [[ ! -x $dir/fake-gcs-server ]]; then
    GOBIN=$dir go install github.com/fsouza/fake-gcs-server@v1.56.1
  fi
  if [[ ! -d $dir/node_modules ]]; then
    npm install --silent --prefix "$dir" --ignore-scripts azurite@3.37.0
  fi
  exec unshare --map-root-user --net --pid --mount-proc --kill-child "$0" "$@"
fi
shift
ip link set lo up
[[ -n ${STORES_KEEP:-} ]] || rm -rf "$run"
rm -rf "$run/garage"
mkdir -p "$run"

# Garage demands this form of a key, and MinIO takes any.
AWS_ACCESS_KEY_ID=GK$(openssl rand -hex 12)
AWS_SECRET_ACCESS_KEY=$(openssl rand -hex 32)
export AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY AWS_REGION=us-east-1 AWS_EC2_METADATA_DISABLED=true

MINIO_UPDATE=off MINIO_BROWSER=off MINIO_ROOT_USER=$AWS_ACCESS_KEY_ID MINIO_ROOT_PASSWORD=$AWS_SECRET_ACCESS_KEY \
  minio server --address 127.0.0.1:9000 "$run/minio" &>"$run/minio.log" &

export GARAGE_CONFIG_FILE=$run/garage.toml
cat >"$GARAGE_CONFIG_FILE" <<END
metadata_dir = "$run/garage/meta"
data_dir = "$run/garage/data"
db_engine = "sqlite"
replication_factor = 1
rpc_bind_addr = "127.0.0.1:3901"
rpc_public_addr = "127.0.0.1:3901"
rpc_secret = "$(openssl rand -hex 32)"
[s3_api]
s3_region = "garage"
api_bind_addr = "127.0.0.1:3900"
END
garage server &>"$run/garage.log" &

CATALOG_URI=jdbc:sqlite:$run/catalog.db CATALOG_CLIENTS=1 CATALOG_WAREHOUSE=s3://fixture/warehouse \
  CATALOG_IO__IMPL=org.apache.iceberg.aws.s3.S3FileIO \
  CATALOG_S3_ENDPOINT=http://127.0.0.1:9000 CATALOG_S3_PATH__STYLE__ACCESS=true \
  java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xmx700m -cp "$dir/lib/*" org.apache.iceberg.rest.RESTCatalogServer \
  &>"$run/fixture.log" &

export STORAGE_EMULATOR_HOST=127.0.0.1:4443
"$dir/fake-gcs-server" -scheme http -host 127.0.0.1 -port 4443 -public-host "$STORAGE_EMULATOR_HOST" -backend memory \
  &>"$run/fake-gcs-server.log" &

AZURE_STORAGE_KEY=$(openssl rand -base64 32)
export AZURE_STORAGE_ACCOUNT=sidenote AZURE_STORAGE_KEY
AZURITE_ACCOUNTS=$AZURE_STORAGE_ACCOUNT:$AZURE_STORAGE_KEY "$dir/node_modules/.bin/azurite-blob" \
  --inMemoryPersistence --disableTelemetry --skipApiVersionCheck &>"$run/azurite.log" &

# Azurite refuses every request without a signature.
curl --silent --retry 300 --retry-delay 1 --retry-connrefused --noproxy '*' --output /dev/null http://127.0.0.1:10000
for url in http://127.0.0.1:{9000/minio/health/cluster,8181/v1/config,4443/storage/v1/b}; do
  curl --silent --fail --retry 300 --retry-delay 1 --retry-all-errors --noproxy '*' --output /dev/null "$url"
done
{
  garage layout assign --zone a --capacity 1G "$(garage node id --quiet | cut -d@ -f1)"
  garage layout apply --version 1
  garage key import --yes "$AWS_ACCESS_KEY_ID" "$AWS_SECRET_ACCESS_KEY"
  garage key allow --create-bucket "$AWS_ACCESS_KEY_ID"
} &>"$run/garage-setup.log"

"$@"
