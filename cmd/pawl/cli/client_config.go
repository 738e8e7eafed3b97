package cli

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/pawlbroker/pawl/broker/security"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/properties"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/registryclient"
	"github.com/pawlbroker/pawl/internal/objstore/backend"
)

// clientPropertyKeys are the properties that have an effect, in the spellings of the Java client and of
// librdkafka. Other keys are ignored in a file, which applications may share, and rejected in -X.
var clientPropertyKeys = strings.Fields(`bootstrap.servers client.id security.protocol
	sasl.mechanism sasl.jaas.config sasl.username sasl.password sasl.password.location
	sasl.oauthbearer.token sasl.oauthbearer.token.endpoint.url sasl.oauthbearer.scope sasl.oauthbearer.header.urlencode
	sasl.oauthbearer.client.id sasl.oauthbearer.client.secret sasl.oauthbearer.extensions
	sasl.oauthbearer.client.credentials.client.id sasl.oauthbearer.client.credentials.client.secret
	sasl.kerberos.service.name sasl.kerberos.principal sasl.kerberos.keytab java.security.krb5.conf
	ssl.ca.location ssl.certificate.location ssl.key.location ssl.key.password
	ssl.keystore.location ssl.keystore.password ssl.keystore.type ssl.keystore.key ssl.keystore.certificate.chain
	ssl.truststore.location ssl.truststore.password ssl.truststore.type ssl.truststore.certificates
	ssl.enabled.protocols ssl.cipher.suites ssl.endpoint.identification.algorithm`)

func isClientProperty(key string) bool {
	if strings.HasPrefix(key, registryclient.KeyPrefix+"ssl.") {
		key = strings.TrimPrefix(key, registryclient.KeyPrefix)
	}
	return slices.Contains(clientPropertyKeys, key) || slices.Contains(registryclient.PropertyKeys, key)
}

// clientConfig is a Kafka client's properties. Errors never quote a value, which may be a secret.
type clientConfig security.Properties

// loadClientConfig reads a properties file, if one is named, and applies the -X flags.
func loadClientConfig(file string, overrides []string) (clientConfig, error) {
	config := clientConfig{}
	// librdkafka also spells this key in the plural.
	canonical := strings.NewReplacer("sasl.mechanisms", "sasl.mechanism").Replace
	if file != "" {
		f, err := os.Open(file)
		if err != nil {
			return nil, Usage("client properties: %v", err)
		}
		defer f.Close()
		entries, err := properties.Parse(f, file)
		if err != nil {
			return nil, Usage("client properties: %v", err)
		}
		for _, e := range entries {
			config[canonical(e.Key)] = e.Value
		}
	}
	for _, override := range overrides {
		key, value, ok := strings.Cut(override, "=")
		if !ok {
			return nil, Usage("-X: want key=value")
		}
		key = canonical(key)
		if !isClientProperty(key) {
			return nil, Usage("-X %s: want a key such as security.protocol, sasl.mechanism, sasl.username, sasl.password or ssl.ca.location (docs/operations/security.md)", key)
		}
		config[key] = value
	}
	return config, config.readPassword()
}

// readPassword replaces sasl.password.location by its file's content. Any other password takes precedence.
func (c clientConfig) readPassword() error {
	path := c["sasl.password.location"]
	delete(c, "sasl.password.location")
	switch {
	case path == "" || c["sasl.password"] != "":
	case c["sasl.jaas.config"] != "":
		delete(c, "sasl.username")
	default:
		password, err := os.ReadFile(path)
		if err != nil {
			return Usage("sasl.password.location: %v", errors.Unwrap(err))
		}
		c["sasl.password"] = string(password)
	}
	return nil
}

// PackClientConfig reads a properties file, if one is named, for a client that runs in a broker. It returns the file's
// bootstrap servers, and security.PackClient of its TLS and SASL settings.
func PackClientConfig(file string) (servers []string, secret []byte, err error) {
	config, err := loadClientConfig(file, nil)
	if err != nil {
		return nil, nil, err
	}
	props := config.withDefaultMechanism()
	maps.DeleteFunc(props, func(key, _ string) bool { return !slices.Contains(clientPropertyKeys, key) })
	secret, err = security.PackClient(props)
	return config.bootstrapServers(), secret, err
}

func (c clientConfig) bootstrapServers() (addrs []string) {
	for addr := range strings.FieldsSeq(strings.ReplaceAll(c[serversKey], ",", " ")) {
		if _, rest, hasProtocol := strings.Cut(addr, "://"); hasProtocol {
			addr = rest
		}
		addrs = append(addrs, addr)
	}
	return addrs
}

// withDefaultMechanism returns a copy in which sasl.mechanism defaults to PLAIN, or to GSSAPI if the login is for Kerberos.
func (c clientConfig) withDefaultMechanism() security.Properties {
	props := security.Properties{"sasl.mechanism": "PLAIN"}
	if c["sasl.username"] == "" && (strings.Contains(c["sasl.jaas.config"], "Krb5LoginModule") || c["sasl.kerberos.keytab"] != "") {
		props["sasl.mechanism"] = "GSSAPI"
	}
	maps.Copy(props, c)
	return props
}

// credentials returns the TLS configuration and the SASL mechanism, each nil if security.protocol does not
// use it.
func (c clientConfig) credentials() (*tls.Config, sasl.Mechanism, error) {
	tlsConfig, mechanism, err := security.Host{AWSKeys: backend.AWSKeys()}.Client(c.withDefaultMechanism())
	// An invalid property is a usage error, except for the ssl keys: an unusable key store or trust store is
	// a failure rather than a mistake in the command line.
	if keyErr, ok := errors.AsType[*security.KeyError](err); ok && !strings.HasPrefix(keyErr.Key, "ssl.") {
		err = Usage("%v", err)
	}
	return tlsConfig, mechanism, err
}

// options returns the client id and the login as options, and the TLS configuration for the dialer.
func (c clientConfig) options() ([]kgo.Opt, *tls.Config, error) {
	opts := []kgo.Opt{kgo.ClientID(cmp.Or(c["client.id"], "pawl"))}
	tlsConfig, mechanism, err := c.credentials()
	if mechanism != nil {
		opts = append(opts, kgo.SASL(mechanism))
	}
	return opts, tlsConfig, err
}

// Principal returns the principal that the command logs in as, or "" if the broker derives it from a
// certificate, a ticket or a token.
func (a *App) Principal(ctx context.Context) string {
	tlsConfig, mechanism, err := a.config.credentials()
	switch {
	case err != nil:
		return ""
	case mechanism == nil && (tlsConfig == nil || len(tlsConfig.Certificates) == 0 && tlsConfig.GetClientCertificate == nil):
		return "User:ANONYMOUS"
	case mechanism == nil || slices.Contains([]string{"OAUTHBEARER", "GSSAPI", security.AWSMechanism}, mechanism.Name()):
		return ""
	}
	// The first SASL message has the name, whichever property it came from. Nothing is sent.
	_, first, err := mechanism.Authenticate(ctx, "")
	if err != nil {
		return ""
	}
	if mechanism.Name() == "PLAIN" {
		return "User:" + strings.Split(string(first), "\x00")[1]
	}
	_, name, _ := strings.Cut(string(first), ",n=")
	name, _, _ = strings.Cut(name, ",")
	return "User:" + strings.NewReplacer("=2C", ",", "=3D", "=").Replace(name)
}

// securityAdvice returns the remedy for a TLS, SASL or authorization error, or "".
func securityAdvice(err error) string {
	brokerErr, _ := errors.AsType[*kerr.Error](err)
	netErr, _ := errors.AsType[*net.OpError](err)
	switch {
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return "check ssl.truststore.location, and that the broker's certificate names this host"
	case netErr != nil && netErr.Op == "remote error": // how crypto/tls reports the other side's alert
		return "the broker rejected the TLS handshake; check ssl.keystore.location, and that its certificate has the subject or URI from which the broker takes a principal"
	case brokerErr == kerr.SaslAuthenticationFailed:
		return "check the credentials and sasl.mechanism"
	case brokerErr == kerr.UnsupportedSaslMechanism, brokerErr == kerr.IllegalSaslState:
		return "security.protocol and sasl.mechanism must match the listener"
	case brokerErr == kerr.SecurityDisabled:
		return "ACLs need authorizer.class.name on every node"
	case brokerErr != nil && strings.HasSuffix(brokerErr.Message, "_AUTHORIZATION_FAILED"):
		return "an administrator can grant access with pawl acl create"
	}
	return ""
}

// isDisconnect recognizes how a listener reacts to a client with the wrong security.protocol.
func isDisconnect(err error) bool {
	const windowsReset = syscall.Errno(10054) // WSAECONNRESET
	isReset := errors.Is(err, syscall.ECONNRESET) || errors.Is(err, windowsReset)
	return isReset || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}
