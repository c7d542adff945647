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

// certificateLife is a throw-away cluster's: longer than anyone keeps one.
const certificateLife = 10 * 365 * 24 * time.Hour

// subject is what a certificate says of its holder: a user and its groups, as
// Kubernetes reads client certificates, and the names of a server.
type subject struct {
	name   string
	groups []string
	hosts  []string
}

// subjects lists the certificates of a cluster by file name. All are signed by
// the one authority "ca".
func subjects(node string) map[string]subject {
	return map[string]subject{
		"apiserver": {name: "kube-apiserver", hosts: []string{
			"kubernetes", "kubernetes.default", "kubernetes.default.svc", "kubernetes.default.svc." + clusterDomain,
			"localhost", "127.0.0.1", nodeAddress, kubernetesIP,
		}},
		"apiserver-kubelet-client": {name: "kube-apiserver-kubelet-client", groups: []string{"system:masters"}},
		"front-proxy-client":       {name: "front-proxy-client"},
		"kubelet":                  {name: "system:node:" + node, groups: []string{"system:nodes"}, hosts: []string{node, nodeAddress, "127.0.0.1"}},
		"admin":                    {name: "admin", groups: []string{"system:masters"}},
		"controller-manager":       {name: "system:kube-controller-manager"},
		"scheduler":                {name: "system:kube-scheduler"},
		"proxy":                    {name: "system:kube-proxy"},
		"coredns":                  {name: "coredns"},
		"traefik":                  {name: "traefik"},
		"kserve-webhook":           {name: "kserve-webhook", hosts: []string{"kserve-webhook-server-service.kserve.svc"}},
		// Only its key is used: it signs the tokens of service accounts.
		"service-account": {name: "service-account"},
	}
}

// makeCertificates makes the authority, and a certificate and key for each subject.
func makeCertificates(s settings) error {
	if err := issue(s.layout, "ca", subject{name: "sidenote local cluster"}, nil); err != nil {
		return err
	}
	authority, err := tls.LoadX509KeyPair(s.certificate("ca"), s.key("ca"))
	if err != nil {
		return err
	}
	for name, who := range subjects(s.Name) {
		if err := issue(s.layout, name, who, &authority); err != nil {
			return fmt.Errorf("certificate of %s: %w", name, err)
		}
	}
	return nil
}

// issue writes a key and a certificate for a subject, signed by an authority;
// without one it makes an authority.
func issue(l layout, name string, who subject, authority *tls.Certificate) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	template := &x509.Certificate{
		Subject:     pkix.Name{CommonName: who.name, Organization: who.groups},
		NotBefore:   time.Now().Add(-time.Hour),
		NotAfter:    time.Now().Add(certificateLife),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth},
	}
	for _, host := range who.hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
	parent, signer := template, any(key)
	if authority == nil {
		template.IsCA, template.BasicConstraintsValid = true, true
		template.KeyUsage |= x509.KeyUsageCertSign
		template.ExtKeyUsage = nil
	} else {
		parent, signer = authority.Leaf, authority.PrivateKey
	}
	certificate, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), signer)
	if err != nil {
		return err
	}
	private, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		return err
	}
	return errors.Join(
		writeFile(l.key(name), pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: private}), 0o600),
		writeFile(l.certificate(name), pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}), 0o644),
	)
}
