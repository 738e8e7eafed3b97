package security

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/server/internal/handshakes"
)

// TLS is the TLS configuration of a listener or client. Its stores reload when their
// files change; open connections are not affected.
type TLS struct {
	base                 *tls.Config  // everything but the stores; cloned for each connection
	keyStore, trustStore *reloader    // the key store and the trust store, each nil if it is not configured
	rules                mappingRules // map a certificate's subject to a principal
	mapsURI              bool         // the rules apply to the URI name instead
	verifyHost           bool         // as a client, check that the server's certificate matches its host name
	// checkPrincipal, if set, may reject the other side although its certificate has a principal.
	checkPrincipal func(principal string, chain []*x509.Certificate) error
}

func newTLS(s settings, log *slog.Logger) (t *TLS, err error) {
	// Without session tickets no session is resumed, so every connection is verified against the current
	// trust store.
	t = &TLS{base: &tls.Config{DynamicRecordSizingDisabled: true, SessionTicketsDisabled: true}}
	if t.keyStore, err = newReloader(s, "keystore", log); err != nil {
		return nil, err
	}
	if t.trustStore, err = newReloader(s, "truststore", log); err != nil {
		return nil, err
	}
	if t.rules, err = parseMappingRules(cmp.Or(s.get("ssl.principal.mapping.rules"), "DEFAULT")); err != nil {
		return nil, s.errorf("ssl.principal.mapping.rules", "%w", err)
	}
	t.mapsURI = strings.EqualFold(s.get(principalSourceKey), "uri")
	algorithm := s.get(hostCheckKey)
	t.verifyHost = strings.EqualFold(algorithm, "https")
	if !t.verifyHost && algorithm != "" && !strings.EqualFold(algorithm, "none") {
		return nil, s.errorf(hostCheckKey, "want https or an empty value")
	}
	return t, t.applyVersionsAndSuites(s)
}

const (
	hostCheckKey       = "ssl.endpoint.identification.algorithm"
	principalSourceKey = "pawl.ssl.principal.source"
)

// newServerTLS is newTLS for a listener, which must have a key store. clientAuth is a value of
// ssl.client.auth.
func newServerTLS(s settings, clientAuth string, log *slog.Logger) (*TLS, error) {
	t, err := newTLS(s, log)
	if err != nil {
		return nil, err
	}
	switch strings.ToLower(clientAuth) {
	case "required":
		t.base.ClientAuth = tls.RequireAndVerifyClientCert
	case "requested":
		t.base.ClientAuth = tls.VerifyClientCertIfGiven
	}
	switch {
	case t.keyStore == nil:
		return nil, s.errorf("ssl.keystore.location", "required, because listener %s uses TLS", s.listener)
	case t.trustStore == nil && t.base.ClientAuth != tls.NoClientCert: // the system's roots would admit anyone
		return nil, s.errorf("ssl.truststore.location", "required, because listener %s verifies client certificates", s.listener)
	}
	// A reloaded certificate replaces the current one only if it passes this check.
	t.keyStore.validate = func(m *loadedStore) error {
		return checkUsage(m.pair.Leaf, x509.ExtKeyUsageServerAuth, "serverAuth")
	}
	return t, nil
}

// checkUsage returns an error if the certificate lists extended key usages and they do not permit usage,
// which the message calls name.
func checkUsage(cert *x509.Certificate, usage x509.ExtKeyUsage, name string) error {
	if usages := cert.ExtKeyUsage; len(usages) > 0 && !slices.Contains(usages, usage) && !slices.Contains(usages, x509.ExtKeyUsageAny) {
		return fmt.Errorf("the certificate of %s lacks the extended key usage %s", subjectOf(cert), name)
	}
	return nil
}

// applyVersionsAndSuites applies the allowed versions and cipher suites. A version is enabled if ssl.enabled.protocols
// allows it and, if ssl.cipher.suites is set, that list has a suite for it.
func (t *TLS) applyVersionsAndSuites(s settings) error {
	versions := s.getList("ssl.enabled.protocols")
	suiteNames := s.getList("ssl.cipher.suites")
	tls12Enabled := len(versions) == 0 || slices.Contains(versions, "TLSv1.2")
	tls13Enabled := len(versions) == 0 || slices.Contains(versions, "TLSv1.3")
	if !tls12Enabled && !tls13Enabled {
		return s.errorf("ssl.enabled.protocols", "want TLSv1.2, TLSv1.3 or both")
	}
	if len(suiteNames) > 0 {
		var hasTLS12Suite, hasTLS13Suite bool
		for _, suite := range tls.CipherSuites() {
			if slices.Contains(suiteNames, suite.Name) {
				t.base.CipherSuites = append(t.base.CipherSuites, suite.ID)
				if slices.Contains(suite.SupportedVersions, tls.VersionTLS13) {
					hasTLS13Suite = true
				} else {
					hasTLS12Suite = true
				}
			}
		}
		tls12Enabled = tls12Enabled && hasTLS12Suite
		tls13Enabled = tls13Enabled && hasTLS13Suite
		switch {
		case !tls12Enabled && !tls13Enabled:
			return s.errorf("ssl.cipher.suites", "none is supported with the enabled protocols")
		// crypto/tls picks the TLS 1.3 suite itself, and usually this one, which checkSuite would then
		// reject.
		case tls13Enabled && !slices.Contains(t.base.CipherSuites, tls.TLS_AES_128_GCM_SHA256):
			return s.errorf("ssl.cipher.suites", "TLS 1.3 cannot be used without TLS_AES_128_GCM_SHA256; add it, or list only TLS 1.2 suites")
		}
	}
	t.base.MinVersion = tls.VersionTLS12
	t.base.MaxVersion = tls.VersionTLS13
	t.base.VerifyConnection = t.checkSuite
	if !tls12Enabled {
		t.base.MinVersion = tls.VersionTLS13
	}
	if !tls13Enabled {
		t.base.MaxVersion = tls.VersionTLS12
	}
	return nil
}

// checkSuite enforces ssl.cipher.suites after the handshake, because crypto/tls ignores the list in TLS
// 1.3.
func (t *TLS) checkSuite(state tls.ConnectionState) error {
	if allowed := t.base.CipherSuites; allowed != nil && !slices.Contains(allowed, state.CipherSuite) {
		return fmt.Errorf("%s is not in ssl.cipher.suites", tls.CipherSuiteName(state.CipherSuite))
	}
	return nil
}

// ServerConfig returns a configuration that uses the current stores in each handshake.
func (t *TLS) ServerConfig() *tls.Config {
	return &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		return t.currentServerConfig(), handshakes.Begin(hello.Conn)
	}}
}

func (t *TLS) currentServerConfig() *tls.Config {
	cfg := t.base.Clone()
	cfg.Certificates = []tls.Certificate{*t.keyStore.get().pair}
	cfg.ClientCAs = t.trustStore.get().pool
	return cfg
}

// identifyingConfig is ServerConfig for one handshake, which sets principal. It rejects a certificate without one by an
// alert, since a client takes a closed connection for a mismatch of security protocols.
func (t *TLS) identifyingConfig(principal *string) *tls.Config {
	return &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		cfg := t.currentServerConfig()
		cfg.VerifyConnection = func(state tls.ConnectionState) (err error) {
			*principal, err = t.Principal(state)
			return cmp.Or(t.checkSuite(state), err)
		}
		return cfg, handshakes.Begin(hello.Conn)
	}}
}

// clientConfig returns the configuration for one connection to host. If host is empty, the caller must pass
// the result to ForHost.
func (t *TLS) clientConfig(host string) *tls.Config {
	cfg := t.base.Clone()
	cfg.RootCAs = t.trustStore.get().pool
	cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return t.keyStore.get().pair, nil }
	if !t.verifyHost {
		cfg.InsecureSkipVerify = true // replaced by a check of the chain alone
		cfg.VerifyConnection = func(state tls.ConnectionState) error {
			return cmp.Or(verifyChain(state.PeerCertificates, cfg.RootCAs), t.checkSuite(state))
		}
	}
	if host == "" {
		return cfg
	}
	return ForHost(cfg, host)
}

// Principal returns the principal of the other side's certificate, or "" if it sent none.
func (t *TLS) Principal(state tls.ConnectionState) (string, error) {
	if len(state.PeerCertificates) == 0 {
		return "", nil
	}
	principal, err := t.principalOf(state.PeerCertificates[0])
	if err == nil && t.checkPrincipal != nil {
		err = t.checkPrincipal(principal, state.PeerCertificates)
	}
	return principal, err
}

func (t *TLS) principalOf(cert *x509.Certificate) (string, error) {
	switch {
	case !t.mapsURI:
		return t.rules.principal(subjectOf(cert))
	case uriOf(cert) == "":
		return "", fmt.Errorf("%s is uri, but the certificate of %.200q does not have exactly one absolute URI name", principalSourceKey, subjectOf(cert))
	}
	return t.rules.principal(uriOf(cert))
}

// uriOf returns a certificate's URI name, or "" unless it has exactly one, which is absolute.
func uriOf(cert *x509.Certificate) string {
	if len(cert.URIs) != 1 || !cert.URIs[0].IsAbs() {
		return ""
	}
	return cert.URIs[0].String()
}
