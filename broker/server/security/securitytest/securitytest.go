// Package securitytest issues certificates and tokens for tests.
package securitytest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"maps"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// File writes a temporary file and returns its path.
func File(t testing.TB, content []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// KeyPair is a private key and its certificate, either of a certificate authority or issued by one.
type KeyPair struct {
	Key  *ecdsa.PrivateKey
	Cert *x509.Certificate
}

// NewCA returns a self-signed certificate authority.
func NewCA() *KeyPair {
	var noIssuer *KeyPair
	return noIssuer.Issue("ca", func(c *x509.Certificate) {
		c.IsCA = true
		c.BasicConstraintsValid = true
	})
}

// Issue returns a key pair with the subject CN=name, valid for loopback for a year. edits change the
// certificate before it is signed by ca, or by its own key if ca is nil.
func (ca *KeyPair) Issue(name string, edits ...func(*x509.Certificate)) *KeyPair {
	p := &KeyPair{
		Key: must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)),
		Cert: &x509.Certificate{
			Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0),
			DNSNames: []string{"localhost"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		},
	}
	for _, edit := range edits {
		edit(p.Cert)
	}
	if ca == nil {
		ca = p
	}
	der := must(x509.CreateCertificate(rand.Reader, p.Cert, ca.Cert, p.Key.Public(), ca.Key))
	p.Cert = must(x509.ParseCertificate(der))
	return p
}

// CertPEM returns a trust store with the certificate.
func (ca *KeyPair) CertPEM() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Cert.Raw})
}

// PEM returns a key store with the key and the certificate.
func (ca *KeyPair) PEM() []byte {
	der := must(x509.MarshalPKCS8PrivateKey(ca.Key))
	keyPEM := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})
	return append(keyPEM, ca.CertPEM()...)
}

// Issuer signs tokens with the issuer "issuer" and the audience "kafka".
type Issuer struct{ key jose.JSONWebKey }

// NewIssuer returns an issuer with a new key.
func NewIssuer(keyID string) *Issuer {
	return &Issuer{jose.JSONWebKey{Key: must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)), KeyID: keyID}}
}

// JWKS returns the public key set.
func (i *Issuer) JWKS() []byte {
	return must(json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{i.key.Public()}}))
}

// Token returns a user's token, valid for an hour, with some claims replaced.
func (i *Issuer) Token(user string, replaced map[string]any) string {
	now := time.Now().Unix()
	claims := map[string]any{"sub": user, "iss": "issuer", "aud": "kafka", "iat": now, "exp": now + 3600}
	maps.Copy(claims, replaced)
	signer := must(jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: i.key}, nil))
	return must(jwt.Signed(signer).Claims(claims).Serialize())
}
