package security

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"path"
	"slices"
	"strings"
)

// ForHost returns a copy of a configuration from Client, for a connection to host. With a
// trust store it matches the host name as Java does, which crypto/tls alone cannot.
func ForHost(base *tls.Config, host string) *tls.Config {
	cfg := base.Clone()
	cfg.ServerName = host
	// Nothing else changes if the host name check is off, or if the configuration uses the system's roots.
	if cfg.InsecureSkipVerify || cfg.RootCAs == nil {
		return cfg
	}
	cfg.InsecureSkipVerify = true // replaced by the same check of the chain, and by matchHost
	cfg.VerifyConnection = func(state tls.ConnectionState) error {
		chain, err := buildChain(state.PeerCertificates, cfg.RootCAs, x509.ExtKeyUsageServerAuth)
		if err == nil {
			err = matchHost(chain, host)
		}
		if err != nil {
			return &tls.CertificateVerificationError{UnverifiedCertificates: state.PeerCertificates, Err: err}
		}
		if base.VerifyConnection != nil {
			return base.VerifyConnection(state)
		}
		return nil
	}
	return cfg
}

// matchHost checks that a verified chain is valid for host. Beyond crypto/x509, Java accepts
// the common name of a certificate without DNS names, and a wildcard in any label but the last.
func matchHost(chain []*x509.Certificate, host string) error {
	strictErr := chain[0].VerifyHostname(host)
	names := chain[0].DNSNames
	// crypto/x509 does not check name constraints against those extra forms, so a constrained chain
	// gets only the strict match.
	constrained := slices.ContainsFunc(chain, func(c *x509.Certificate) bool {
		return len(c.PermittedDNSDomains)+len(c.ExcludedDNSDomains) > 0
	})
	if strictErr == nil || constrained || net.ParseIP(host) != nil {
		return strictErr
	}
	if len(names) == 0 {
		names = []string{chain[0].Subject.CommonName}
	}
	// Dots become slashes, so that a wildcard in path.Match stays within one label.
	asPath := func(name string) string { return strings.ReplaceAll(strings.ToLower(name), ".", "/") }
	for _, name := range names {
		// Only * may act as a wildcard, and not in the last label.
		valid := name != "" && !strings.ContainsAny(name, `?[\/`) && !strings.Contains(path.Base(asPath(name)), "*")
		if matches, _ := path.Match(asPath(name), asPath(strings.TrimSuffix(host, "."))); matches && valid {
			return nil
		}
	}
	return fmt.Errorf("the certificate is valid for %.200q, not %s", strings.Join(names, ", "), host)
}

func verifyChain(chain []*x509.Certificate, roots *x509.CertPool) error {
	_, err := buildChain(chain, roots, x509.ExtKeyUsageServerAuth)
	return err
}

// buildChain returns a verified chain from the first of certs to one of roots, with the rest of certs as
// intermediates. certs must not be empty.
func buildChain(certs []*x509.Certificate, roots *x509.CertPool, usage x509.ExtKeyUsage) ([]*x509.Certificate, error) {
	options := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{usage}}
	for _, cert := range certs[1:] {
		options.Intermediates.AddCert(cert)
	}
	chains, err := certs[0].Verify(options)
	if err != nil {
		return nil, cmp.Or(rejectSHA1Signatures(certs), err)
	}
	return chains[0], nil
}

const signCommand = "openssl x509 -x509toreq -copy_extensions copy -in CERT -key KEY | " +
	"openssl x509 -req -copy_extensions copy -sha256 -days 365 -CA CA_CERT -CAkey CA_KEY"

// rejectSHA1Signatures returns an error if a certificate other than a self-signed one is signed with SHA-1. Java
// accepts those, and crypto/x509 would report only that it finds no issuer.
func rejectSHA1Signatures(certs []*x509.Certificate) error {
	for _, c := range certs {
		usesSHA1 := c.SignatureAlgorithm == x509.SHA1WithRSA || c.SignatureAlgorithm == x509.ECDSAWithSHA1
		selfSigned := bytes.Equal(c.RawIssuer, c.RawSubject)
		if usesSHA1 && !selfSigned {
			return fmt.Errorf("the certificate of %.200s is signed with SHA-1, which can be forged; sign it again with: %s",
				subjectOf(c), signCommand)
		}
	}
	return nil
}

// CheckCertificates finds at startup what would otherwise fail in a later handshake. Other nodes reach this
// one at peerHost, which may be empty if it is unknown. A problem that depends on the other side's settings
// is a warning. The error, a *KeyError, means that other nodes would reject this one's certificate.
func (n *Node) CheckCertificates(peerHost string) (warnings []string, err error) {
	warnings = n.checkClientListenerCertificates()

	l := n.Peer.Listener
	if l.tls == nil || !n.options.Clustered {
		return warnings, nil
	}
	certs := l.tls.ownCertificates()
	roots := l.tls.trustStore.get().pool
	// The node presents the same certificate as a TLS client. New has verified the chain for server use and
	// the leaf's usages, so a failure here is due to an issuer's usages.
	if _, err := buildChain(certs, roots, x509.ExtKeyUsageClientAuth); err != nil && l.tls.base.ClientAuth != tls.NoClientCert {
		return nil, l.settings.errorf(l.tls.keyStore.settingKey,
			"other nodes would reject the certificate, because an issuer's extended key usage lacks clientAuth; use another issuer: %w", err)
	}
	if chain, err := buildChain(certs, roots, x509.ExtKeyUsageServerAuth); err == nil && l.tls.verifyHost && peerHost != "" {
		if err := matchHost(chain, peerHost); err != nil {
			warnings = append(warnings, fmt.Sprintf("other nodes cannot connect to this one unless their %s is empty: %v", hostCheckKey, err))
		}
	}
	return append(warnings, n.Peer.ownPrincipalWarnings()...), nil
}

// checkClientListenerCertificates returns a warning for each client listener whose certificate Go clients would reject.
func (n *Node) checkClientListenerCertificates() (warnings []string) {
	for _, l := range n.Listeners {
		if l.tls == nil {
			continue
		}
		certs := l.tls.ownCertificates()
		// Without a trust store only the signature algorithms can be checked. verifyChain reports SHA-1 too.
		err := rejectSHA1Signatures(certs)
		if l.tls.trustStore != nil {
			err = verifyChain(certs, l.tls.trustStore.get().pool)
		}
		// An unknown authority is no reason to warn, because clients may trust another one than this node
		// does.
		if err != nil && !errors.As(err, new(x509.UnknownAuthorityError)) {
			warnings = append(warnings, fmt.Sprintf("pawl's commands and other Go clients will reject the certificate of listener %s: %v",
				l.Name, err))
		}
	}
	return warnings
}

func (t *TLS) ownCertificates() []*x509.Certificate {
	certs, _ := x509.ParseCertificates(bytes.Join(t.keyStore.get().pair.Certificate, nil)) // the store has parsed them
	return certs
}
