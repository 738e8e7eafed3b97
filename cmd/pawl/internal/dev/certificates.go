package dev

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"net"
	"os"
	"time"
)

const (
	nodeCommonName      = "pawl-dev-node"
	certificateLifetime = 365 * 24 * time.Hour
	renewBefore         = 60 * 24 * time.Hour
)

// certificatesValid reports whether the certificates of an earlier run cover hosts and stay valid for at
// least renewBefore.
func certificatesValid(caFile, keyStore string, hosts []string) bool {
	ca, caErr := os.ReadFile(caFile)
	pair, err := tls.LoadX509KeyPair(keyStore, keyStore)
	roots := x509.NewCertPool()
	if caErr != nil || err != nil || !roots.AppendCertsFromPEM(ca) {
		return false
	}
	for _, host := range hosts {
		if _, err := pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: host, CurrentTime: time.Now().Add(renewBefore)}); err != nil {
			return false
		}
	}
	return true
}

// writeCertificates creates a CA and the PEM key store that all nodes share. The CA's
// key is discarded, so trusting the CA trusts only that one certificate.
func writeCertificates(caFile, keyStore string, hosts []string) error {
	caKey, caErr := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err := errors.Join(caErr, err); err != nil {
		return err
	}
	notBefore, notAfter := time.Now().Add(-time.Hour), time.Now().Add(certificateLifetime)
	ca := &x509.Certificate{
		Subject: pkix.Name{CommonName: "pawl-dev-ca"}, NotBefore: notBefore, NotAfter: notAfter,
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign, SubjectKeyId: []byte(rand.Text()),
	}
	leaf := &x509.Certificate{
		Subject: pkix.Name{CommonName: nodeCommonName}, NotBefore: notBefore, NotAfter: notAfter,
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			leaf.IPAddresses = append(leaf.IPAddresses, ip)
		} else {
			leaf.DNSNames = append(leaf.DNSNames, host)
		}
	}
	caDER, caErr := x509.CreateCertificate(rand.Reader, ca, ca, caKey.Public(), caKey)
	leafDER, leafErr := x509.CreateCertificate(rand.Reader, leaf, ca, key.Public(), caKey)
	keyDER, keyErr := x509.MarshalPKCS8PrivateKey(key)
	if err := errors.Join(caErr, leafErr, keyErr); err != nil {
		return err
	}
	encode := func(kind string, der []byte) []byte { return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}) }
	return errors.Join(
		os.WriteFile(caFile, encode("CERTIFICATE", caDER), 0o644),
		os.WriteFile(keyStore, append(encode("PRIVATE KEY", keyDER), encode("CERTIFICATE", leafDER)...), 0o600),
	)
}
