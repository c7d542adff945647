#!/usr/bin/env bash
# Copyright 2026 The Sidenote Authors
# SPDX-License-Identifier: Apache-2.0

# Runs the TLS and OIDC end-to-end tests. It switches Knative Eventing to strict transport encryption
# and OIDC authentication, creates the certificates and the trust bundle that cert-manager and
# trust-manager would normally provide, and reverts these changes on exit.
#
# See hack/environment.sh for how the cluster is selected. Arguments are passed to go test.

set -o errexit -o nounset -o pipefail

cd "$(dirname "${BASH_SOURCE[0]}")/.."
source hack/environment.sh

# The Eventing servers that need a certificate, as SECRET=SERVICE.
readonly servers=(
  mt-broker-ingress-server-tls=broker-ingress
  mt-broker-filter-server-tls=broker-filter
  imc-dispatcher-server-tls=imc-dispatcher
)
readonly deployments=(
  mt-broker-ingress mt-broker-filter mt-broker-controller imc-dispatcher imc-controller eventing-controller
)
readonly trust_bundle=sidenote-e2e-authority
readonly certificate_crd=certificates.cert-manager.io

kubectl_eventing() {
  kubectl -n knative-eventing "$@"
}

# set_features TRANSPORT_ENCRYPTION AUTHENTICATION_OIDC sets these two Eventing feature flags.
set_features() {
  kubectl_eventing patch configmap config-features --type=merge \
    -p "{\"data\":{\"transport-encryption\":\"$1\",\"authentication-oidc\":\"$2\"}}"
}

restart_eventing() {
  local deployment
  for deployment in "${deployments[@]}"; do
    kubectl_eventing rollout restart "deployment/$deployment"
  done
  for deployment in "${deployments[@]}"; do
    kubectl_eventing rollout status "deployment/$deployment" --timeout=180s
  done
}

# create_certificates creates a CA, a TLS Secret for each server, and the trust bundle.
create_certificates() {
  local openssl_flags=(-x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2)
  openssl req "${openssl_flags[@]}" -subj "/CN=$trust_bundle" \
    -keyout "$cert_dir/ca.key" -out "$cert_dir/ca.crt" 2>/dev/null

  local server secret service dns_names
  for server in "${servers[@]}"; do
    secret=${server%%=*}
    service=${server##*=}
    dns_names="DNS:$service.knative-eventing.svc.cluster.local,DNS:$service.knative-eventing.svc"
    openssl req "${openssl_flags[@]}" -CA "$cert_dir/ca.crt" -CAkey "$cert_dir/ca.key" -subj "/CN=$service" \
      -addext "subjectAltName=$dns_names" -addext 'basicConstraints=critical,CA:FALSE' \
      -keyout "$cert_dir/tls.key" -out "$cert_dir/tls.crt" 2>/dev/null
    kubectl_eventing create secret generic "$secret" --type=kubernetes.io/tls \
      --from-file=tls.crt="$cert_dir/tls.crt" \
      --from-file=tls.key="$cert_dir/tls.key" \
      --from-file=ca.crt="$cert_dir/ca.crt"
  done

  kubectl_eventing create configmap "$trust_bundle" --from-file=ca.crt="$cert_dir/ca.crt"
  kubectl_eventing label configmap "$trust_bundle" networking.knative.dev/trust-bundle=true
}

# create_stub_crd installs a minimal Certificate CRD. The Eventing controller starts only if it can
# list cert-manager Certificates, although it does not use them for Brokers.
create_stub_crd() {
  kubectl apply -f - <<'EOF'
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: certificates.cert-manager.io}
spec:
  group: cert-manager.io
  scope: Namespaced
  names: {kind: Certificate, listKind: CertificateList, plural: certificates, singular: certificate}
  versions:
  - name: v1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
EOF
}

# restore_eventing reverts all changes. It continues after an error, but then exits with status 1.
restore_eventing() {
  local status=$?
  local server
  trap - EXIT

  log_step 'Restoring the Eventing configuration'
  set_features "${original_features%%=*}" "${original_features##*=}" || status=1
  for server in "${servers[@]}"; do
    kubectl_eventing delete secret "${server%%=*}" --ignore-not-found || status=1
  done
  kubectl_eventing delete configmap "$trust_bundle" --ignore-not-found || status=1
  restart_eventing || status=1
  if [[ $needs_stub_crd == true ]]; then
    kubectl delete crd "$certificate_crd" --ignore-not-found || status=1
  fi
  rm -rf "$cert_dir"
  exit "$status"
}

prepare_cluster
install_sidenote

for server in "${servers[@]}"; do
  if kubectl_eventing get secret "${server%%=*}" >/dev/null 2>&1; then
    fail "Eventing already has TLS certificates (Secret ${server%%=*}): run ./hack/e2e.sh on this cluster instead"
  fi
done

cert_dir=$(mktemp -d)
needs_stub_crd=true
if kubectl get crd "$certificate_crd" >/dev/null 2>&1; then
  needs_stub_crd=false
fi
# The current values of the two feature flags, joined by "=".
original_features=$(kubectl_eventing get configmap config-features \
  -o 'jsonpath={.data.transport-encryption}={.data.authentication-oidc}')
trap restore_eventing EXIT
trap 'exit 130' INT TERM

log_step 'Enabling strict transport encryption and OIDC authentication in Eventing'
create_certificates
if [[ $needs_stub_crd == true ]]; then
  create_stub_crd
fi
set_features strict enabled
restart_eventing

log_step 'Running the TLS and OIDC end-to-end tests'
go_test -tags=e2e,tls -count=1 -timeout=20m -run='^TestStrictTLS' ./test/e2e "$@"
