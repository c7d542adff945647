/*
Copyright 2026 The Sidenote Authors
SPDX-License-Identifier: Apache-2.0
*/

package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"time"
)

// certValidity exceeds the lifetime of any development cluster, so certificates need no rotation.
const certValidity = 10 * 365 * 24 * time.Hour

// certSubject is the identity in a certificate. Kubernetes reads the common name of a client
// certificate as the user name, and its organizations as the user's groups.
type certSubject struct {
	commonName string
	groups     []string
	// hosts are the subject alternative names of a server: DNS names or IP addresses.
	hosts []string
}

// certSubjects returns the cluster's certificates, keyed by file name. A single CA signs them all.
func certSubjects(nodeName string) map[string]certSubject {
	return map[string]certSubject{
		"apiserver": {
			commonName: "kube-apiserver",
			hosts: []string{
				"kubernetes", "kubernetes.default", "kubernetes.default.svc", "kubernetes.default.svc." + clusterDomain,
				"localhost", "127.0.0.1", nodeIP, kubernetesServiceIP,
			},
		},
		"apiserver-kubelet-client": {
			commonName: "kube-apiserver-kubelet-client",
			groups:     []string{"system:masters"},
		},
		"kubelet": {
			commonName: "system:node:" + nodeName,
			groups:     []string{"system:nodes"},
			hosts:      []string{nodeName, nodeIP, "127.0.0.1"},
		},
		"kserve-webhook": {
			commonName: "kserve-webhook",
			hosts:      []string{"kserve-webhook-server-service.kserve.svc"},
		},
		"front-proxy-client": {commonName: "front-proxy-client"},
		"admin":              {commonName: "admin", groups: []string{"system:masters"}},
		"controller-manager": {commonName: "system:kube-controller-manager"},
		"scheduler":          {commonName: "system:kube-scheduler"},
		"proxy":              {commonName: "system:kube-proxy"},
		"coredns":            {commonName: "coredns"},
		"network-policies":   {commonName: "network-policies"},
		"traefik":            {commonName: "traefik"},
		// Only the key is used. It signs service account tokens.
		"service-account": {commonName: "service-account"},
	}
}

// generateCertificates writes the CA, and a certificate and key for each subject.
func generateCertificates(cfg clusterConfig) error {
	if err := issueCertificate(cfg.layout, "ca", certSubject{commonName: "sidenote local cluster"}, nil); err != nil {
		return fmt.Errorf("create CA: %w", err)
	}
	ca, err := tls.LoadX509KeyPair(cfg.CertFile("ca"), cfg.KeyFile("ca"))
	if err != nil {
		return fmt.Errorf("load CA: %w", err)
	}

	for name, subject := range certSubjects(cfg.Name) {
		if err := issueCertificate(cfg.layout, name, subject, &ca); err != nil {
			return fmt.Errorf("issue certificate %s: %w", name, err)
		}
	}
	return nil
}

// issueCertificate writes a new key and a certificate signed by ca. If ca is nil, the result is a
// self-signed CA certificate.
func issueCertificate(l layout, name string, subject certSubject, ca *tls.Certificate) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return fmt.Errorf("generate key: %w", err)
	}

	template := newCertTemplate(subject)
	var issuer *x509.Certificate
	var issuerKey any
	if ca == nil {
		template.IsCA = true
		template.BasicConstraintsValid = true
		template.KeyUsage |= x509.KeyUsageCertSign
		template.ExtKeyUsage = nil
		issuer = template
		issuerKey = key
	} else {
		issuer = ca.Leaf
		issuerKey = ca.PrivateKey
	}

	certDER, err := x509.CreateCertificate(rand.Reader, template, issuer, key.Public(), issuerKey)
	if err != nil {
		return fmt.Errorf("sign certificate: %w", err)
	}
	keyDER, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		return fmt.Errorf("encode key: %w", err)
	}

	keyPEM := pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: keyDER})
	certPEM := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certDER})
	return errors.Join(
		writeFileAtomic(l.KeyFile(name), keyPEM, 0o600),
		writeFileAtomic(l.CertFile(name), certPEM, 0o644),
	)
}

// newCertTemplate returns the template of a certificate for both client and server authentication.
func newCertTemplate(subject certSubject) *x509.Certificate {
	template := &x509.Certificate{
		Subject:     pkix.Name{CommonName: subject.commonName, Organization: subject.groups},
		NotBefore:   time.Now().Add(-time.Hour),
		NotAfter:    time.Now().Add(certValidity),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth},
	}
	for _, host := range subject.hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	return template
}
