//go:build linux

package cluster

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"time"
)

// WriteKeyStore writes a key and a self-signed certificate for 127.0.0.1 to path, and
// returns a client configuration that trusts it.
func WriteKeyStore(path string) (*tls.Config, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	return WriteKeyStoreOf(key, path)
}

// WriteKeyStoreOf is WriteKeyStore for a given key.
func WriteKeyStoreOf(key crypto.Signer, path string) (*tls.Config, error) {
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "bench"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(0, 1, 0),
	}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	keyPEM := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})
	certificatePEM := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})
	store := append(keyPEM, certificatePEM...)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(store)
	return &tls.Config{RootCAs: roots}, os.WriteFile(path, store, 0o600)
}
