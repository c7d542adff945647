#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Adds KServe's LLMInferenceService controller, its webhooks and its presets to the local cluster
# of hack/cluster, in the version that go.mod pins. The cluster must already have KServe's
# ConfigMap. The presets keep their commands, but run fakevllm instead of vLLM and of llm-d's
# routing sidecar. There is no gateway and no scheduler.

set -o errexit -o nounset -o pipefail

if [[ ${KUBECONFIG:-} != */.cluster/* ]]; then
  echo 'install-kserve.sh: this replaces the images of all LLMs, so it runs only on the cluster of hack/cluster' >&2
  exit 1
fi

cd "$(dirname "${BASH_SOURCE[0]}")"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# push_image NAME adds the files in $work/NAME to the base image, and prints the new image's reference.
push_image() {
  tar -C "$work/$1" --mtime=@0 --sort=name -cf "$work/$1.tar" .
  crane append --base="$KO_DEFAULTBASEIMAGE" --new_layer="$work/$1.tar" --new_tag="$KO_DOCKER_REPO/$1"
}

go build -ldflags='-s -w' -o "$work/llmisvc/manager" github.com/kserve/kserve/cmd/llmisvc
controller_image=$(push_image llmisvc)

# The presets start vLLM from a bash script, so the image borrows the host's tools.
go build -o "$work/vllm/bin/vllm" ./fakevllm
install -D "$work/vllm/bin/vllm" "$work/vllm/app/pd-sidecar"
for tool in /bin/{bash,sleep} /usr/bin/{awk,head,sort,tail}; do
  ldd "$tool" | grep -o '/[^ ]*' | xargs cp --parents --dereference -t "$work/vllm" "$tool"
done
vllm_image=$(push_image vllm)

openssl req -x509 -newkey rsa:2048 -noenc -days 365 -keyout "$work/tls.key" -out "$work/tls.crt" -subj /CN=llmisvc \
  -addext subjectAltName=DNS:llmisvc-webhook-server-service.kserve.svc 2>/dev/null

kserve=$(go list -m -f '{{.Dir}}' github.com/kserve/kserve)
for component in llmisvc llmisvcconfig; do
  echo ---
  kubectl kustomize "$kserve/config/$component"
done | sed -E \
  -e "s#kserve/llmisvc-controller:latest#$controller_image#" \
  -e "s#ghcr.io/llm-d/llm-d-(cuda|router-disagg-sidecar):.*#$vllm_image#" >"$work/upstream.yaml"
cp kustomization.yaml "$work"
kubectl kustomize "$work" >"$work/kserve.yaml"

# The presets are rejected until their CRD is established and the webhook serves the new certificate.
for _ in {1..60}; do
  if kubectl apply --server-side --force-conflicts -f "$work/kserve.yaml" >"$work/apply.log" 2>&1; then
    exit 0
  fi
  sleep 5
done
cat "$work/apply.log" >&2
exit 1
