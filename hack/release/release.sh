#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Builds the release VERSION: pushes its images to KO_DOCKER_REPO, and writes its files to dist.
# docs/install/README.md#get-the-release lists them.
#
#   ./hack/release/release.sh             everything, signed
#   ./hack/release/release.sh manifests   only the images, the manifests and the charts
#
# With KEYLESS=true, cosign signs with the identity of the release workflow, and records that in
# Sigstore's public log. Otherwise it signs with a throwaway key.

set -o errexit -o nounset -o pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/../.."
source hack/environment.sh

readonly cli_platforms=(linux_amd64 linux_arm64 darwin_amd64 darwin_arm64 windows_amd64)
readonly licenses=(LICENSE third_party/LICENSES.txt)
readonly image_dirs=(cmd/* samples/judge test/test_images/model)

[[ ${VERSION:-} =~ ^v[0-9]+\.[0-9]+\.[0-9]+(-[0-9A-Za-z.]+)?$ ]] ||
  fail "VERSION is \"${VERSION:-}\": set it to a version such as v0.7.0 or v0.7.0-rc.1"
[[ -n ${KO_DOCKER_REPO:-} ]] || fail 'set KO_DOCKER_REPO to an image registry, such as your.registry/sidenote'
[[ ${1:-} == manifests || ! $KO_DOCKER_REPO =~ ^(kind|ko)\.local ]] ||
  fail "KO_DOCKER_REPO=$KO_DOCKER_REPO cannot hold signatures: name a registry, or use make manifests"
export KO_DEFAULTPLATFORMS=${KO_DEFAULTPLATFORMS:-linux/amd64,linux/arm64}
export PATH=$PWD/bin/release:$PATH

work_dir=$(mktemp -d)
trap 'rm -rf "$work_dir" "${image_dirs[@]/%//kodata}"' EXIT

install_tools() {
  log_step 'Building tools (the first build takes several minutes)'
  GOBIN=$PWD/bin/release go -C hack/release install "$@"
}

# ko copies kodata to /var/run/ko in the image. As of v0.19.1, it refuses a link to a file elsewhere.
add_licenses_to_images() {
  local dir
  for dir in "${image_dirs[@]}"; do
    mkdir -p "$dir/kodata"
    cp "${licenses[@]}" "$dir/kodata"
  done
}

# package_charts packages both charts. The control plane's applies its values to the manifests, and the table's needs
# only the name of its image.
package_charts() {
  local chart
  cp -r charts "$work_dir"
  mkdir "$work_dir/charts/sidenote/manifests"
  cp dist/{release,inferenceservice}.yaml "$work_dir/charts/sidenote/manifests"
  sed -n 's/^ *image: //p' dist/table-server.yaml >"$work_dir/charts/sidenote-table/image.txt"
  for chart in "$work_dir"/charts/*; do
    cp LICENSE "$chart"
    helm package --version="${VERSION#v}" --app-version="$VERSION" --destination=dist "$chart"
  done
}

# build_cli OS_ARCH writes an archive and its SBOM. ko pushes the SBOM of an image beside it.
build_cli() {
  local name=sidenote_${VERSION#v}_$1
  local dir=$work_dir/$name
  echo "Building dist/$name.tar.gz"
  # cyclonedx-gomod 1.10.0 takes the platform from the environment too, and not from the binary.
  local -x GOOS=${1%_*} GOARCH=${1#*_}
  go build -ldflags="-s -w -X main.version=$VERSION" -o "$dir/" ./cmd/sidenote
  run_quietly cyclonedx-gomod bin -json -std -version="$VERSION" -output="dist/$name.cdx.json" "$dir"/sidenote*
  cp "${licenses[@]}" "$dir"
  (cd "$dir" && tar -cz -- *) >"dist/$name.tar.gz"
}

# sign signs the images, and through checksums.txt all files.
sign() {
  (cd dist && shasum -a 256 -- *) >"$work_dir/checksums.txt"
  mv "$work_dir/checksums.txt" dist

  local flags=(--yes)
  if [[ ${KEYLESS:-} != true ]]; then
    export COSIGN_PASSWORD=
    run_quietly cosign generate-key-pair --output-key-prefix="$work_dir/cosign"
    cp "$work_dir/cosign.pub" dist
    # Both files name no service, so that cosign contacts only the registry.
    cosign signing-config create --out="$work_dir/signing.json"
    cosign trusted-root create --out="$work_dir/root.json"
    flags+=(--key="$work_dir/cosign.key" --signing-config="$work_dir/signing.json" --trusted-root="$work_dir/root.json")
  fi
  run_quietly xargs cosign sign "${flags[@]}" <dist/images.txt
  run_quietly cosign sign-blob "${flags[@]}" --bundle=dist/checksums.sigstore.json dist/checksums.txt
  chmod a+r dist/checksums.sigstore.json
}

install_tools github.com/google/ko helm.sh/helm/v4/cmd/helm
log_step "Building the images for $KO_DEFAULTPLATFORMS, the manifests and the charts"
rm -rf dist
add_licenses_to_images
./hack/release/manifests.sh dist
if [[ $KO_DOCKER_REPO =~ ^(kind|ko)\.local ]]; then
  echo "Skipping the image agent-kserve, which needs a registry in KO_DOCKER_REPO"
else
  echo 'Building the image agent-kserve'
  ./hack/release/kserve-image.sh >>dist/images.txt
fi
package_charts

if [[ ${1:-} != manifests ]]; then
  install_tools tool
  log_step 'Building the CLI'
  for platform in "${cli_platforms[@]}"; do
    build_cli "$platform"
  done
  log_step 'Signing'
  sign
fi
log_step "The files of $VERSION are in dist. Next, see docs/install/README.md#get-the-release"
