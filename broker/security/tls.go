package security

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"slices"
	"strings"
)

// TLS is the TLS configuration of a listener or client. Its stores reload when their
// files change; open connections are not affected.
type TLS struct {
	base        *tls.Config  // everything but the stores; cloned for each connection
	keys, trust *reloader    // the key store and the trust store, each nil if it is not configured
	rules       mappingRules // map a certificate's subject to a principal
	verifyHost  bool         // as a client, check that the server's certificate matches its host name
}

func newTLS(s settings, log *slog.Logger) (t *TLS, err error) {
	// Without session tickets no session is resumed, so every connection is verified against the current
	// trust store.
	t = &TLS{base: &tls.Config{DynamicRecordSizingDisabled: true, SessionTicketsDisabled: true}}
	if t.keys, err = newReloader(s, "keystore", []string{"ssl.certificate.location", "ssl.key.location", "ssl.keystore.location"},
		[]string{"ssl.keystore.certificate.chain", "ssl.keystore.key"}, log); err != nil {
		return nil, err
	}
	if t.trust, err = newReloader(s, "truststore", []string{"ssl.ca.location", "ssl.truststore.location"}, []string{"ssl.truststore.certificates"}, log); err != nil {
		return nil, err
	}
	if t.rules, err = parseMappingRules(cmp.Or(s.get("ssl.principal.mapping.rules"), "DEFAULT")); err != nil {
		return nil, s.errorf("ssl.principal.mapping.rules", "%w", err)
	}
	algorithm := s.get(hostCheckKey)
	if t.verifyHost = strings.EqualFold(algorithm, "https"); !t.verifyHost && algorithm != "" && algorithm != "none" {
		return nil, s.errorf(hostCheckKey, "want https or an empty value")
	}
	return t, t.restrict(s)
}

const hostCheckKey = "ssl.endpoint.identification.algorithm"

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
	case t.keys == nil:
		return nil, s.errorf("ssl.keystore.location", "required, because listener %s uses TLS", s.listener)
	case t.trust == nil && t.base.ClientAuth != tls.NoClientCert: // the system's roots would admit anyone
		return nil, s.errorf("ssl.truststore.location", "required, because listener %s verifies client certificates", s.listener)
	}
	// A reloaded certificate replaces the current one only if it passes this check.
	t.keys.usable = func(m *material) error {
		return checkUsage(m.pair.Leaf, x509.ExtKeyUsageServerAuth, "serverAuth")
	}
	return t, nil
}

// checkUsage returns an error if the certificate lists extended key usages and they do not permit usage,
// which the message calls name.
func checkUsage(cert *x509.Certificate, usage x509.ExtKeyUsage, name string) error {
	if all := cert.ExtKeyUsage; len(all) > 0 && !slices.Contains(all, usage) && !slices.Contains(all, x509.ExtKeyUsageAny) {
		return fmt.Errorf("the certificate of %s lacks the extended key usage %s", subjectOf(cert), name)
	}
	return nil
}

// restrict applies the allowed versions and cipher suites. A version is enabled if ssl.enabled.protocols
// allows it and, if ssl.cipher.suites is set, that list has a suite for it.
func (t *TLS) restrict(s settings) error {
	versions, names := s.list("ssl.enabled.protocols"), s.list("ssl.cipher.suites")
	v12, v13 := len(versions) == 0 || slices.Contains(versions, "TLSv1.2"), len(versions) == 0 || slices.Contains(versions, "TLSv1.3")
	if !v12 && !v13 {
		return s.errorf("ssl.enabled.protocols", "want TLSv1.2, TLSv1.3 or both")
	}
	if len(names) > 0 {
		var any12, any13 bool
		for _, suite := range tls.CipherSuites() {
			if slices.Contains(names, suite.Name) {
				is13 := slices.Contains(suite.SupportedVersions, tls.VersionTLS13)
				t.base.CipherSuites, any12, any13 = append(t.base.CipherSuites, suite.ID), any12 || !is13, any13 || is13
			}
		}
		switch v12, v13 = v12 && any12, v13 && any13; {
		case !v12 && !v13:
			return s.errorf("ssl.cipher.suites", "none is supported with the enabled protocols")
		// crypto/tls picks the TLS 1.3 suite itself, and usually this one, which checkSuite would then
		// reject.
		case v13 && !slices.Contains(t.base.CipherSuites, tls.TLS_AES_128_GCM_SHA256):
			return s.errorf("ssl.cipher.suites", "TLS 1.3 cannot be used without TLS_AES_128_GCM_SHA256; add it, or list only TLS 1.2 suites")
		}
	}
	t.base.MinVersion, t.base.MaxVersion, t.base.VerifyConnection = tls.VersionTLS12, tls.VersionTLS13, t.checkSuite
	if !v12 {
		t.base.MinVersion = tls.VersionTLS13
	}
	if !v13 {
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
	return &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		cfg := t.base.Clone()
		cfg.Certificates, cfg.ClientCAs = []tls.Certificate{*t.keys.get().pair}, t.trust.get().pool
		return cfg, nil
	}}
}

// clientConfig returns the configuration for one connection to host. If host is empty, the caller must pass
// the result to ForHost.
func (t *TLS) clientConfig(host string) *tls.Config {
	cfg := t.base.Clone()
	cfg.RootCAs = t.trust.get().pool
	cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return t.keys.get().pair, nil }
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
	return t.rules.principal(subjectOf(state.PeerCertificates[0]))
}
