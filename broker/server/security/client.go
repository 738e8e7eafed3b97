package security

import (
	"cmp"
	"context"
	"crypto/tls"
	"log/slog"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/pawlbroker/pawl/broker/server/security/internal/kerberos"
)

// userPassword is the credentials with which a client or node authenticates.
type userPassword struct{ user, password string }

// Client returns the TLS configuration and SASL mechanism for a Kafka client's properties. Either is nil if
// the protocol does not use it. The caller passes the TLS configuration to ForHost for each connection.
//
// Client reads the Java client's keys, librdkafka's keys for passwords, keytabs, PEM and verification, and
// sasl.oauthbearer.token for a literal token. It ignores all others.
func Client(props Properties) (cfg *tls.Config, mechanism sasl.Mechanism, err error) {
	return Host{}.Client(props)
}

// Host is what a client may take from the machine on which it runs.
type Host struct {
	// SecretsDir has the files that packed properties can refer to. Empty allows none.
	SecretsDir string
	// AWSKeys returns the credentials for a login with AWS_MSK_IAM. Nil rejects that mechanism.
	AWSKeys func(context.Context) (id, secret, sessionToken string, err error)
}

// Client is the function Client with the host's AWS credentials.
func (h Host) Client(props Properties) (*tls.Config, sasl.Mechanism, error) {
	return h.newClient(settings{props: props})
}

func (h Host) newClient(s settings) (cfg *tls.Config, mechanism sasl.Mechanism, err error) {
	log := slog.New(slog.DiscardHandler)
	protocol := Protocol(strings.ToUpper(cmp.Or(s.get("security.protocol"), string(Plaintext))))
	if err := oneOf(protocols...)(string(protocol)); err != nil {
		return nil, nil, s.errorf("security.protocol", "%w", err)
	}
	if protocol.TLS() {
		t, err := newTLS(s, log)
		if err != nil {
			return nil, nil, err
		}
		cfg = t.clientConfig("") // the host is not known yet
		if oneOf("false", "f", "0")(s.get("enable.ssl.certificate.verification")) == nil {
			cfg.InsecureSkipVerify, cfg.VerifyConnection = true, t.checkSuite
		}
	}
	if protocol.SASL() {
		s.mechanism = strings.ToUpper(cmp.Or(s.get("sasl.mechanism"), s.get("sasl.mechanisms")))
		if s.mechanism == AWSMechanism {
			mechanism, err = h.newAWSMechanism(s)
		} else {
			mechanism, _, err = newClientMechanism(s, "sasl.mechanism", log)
		}
	}
	return cfg, mechanism, err
}

// ClientOptions returns the result of Client as options for a franz-go client.
func ClientOptions(props Properties) (options []kgo.Opt, err error) {
	cfg, mechanism, err := Client(props)
	if cfg != nil {
		options = append(options, kgo.DialTLSConfig(cfg))
	}
	if mechanism != nil {
		options = append(options, kgo.SASL(mechanism))
	}
	return options, err
}

// newClientMechanism returns the client side of the SASL mechanism s.mechanism, and its user name and
// password, which are empty for OAUTHBEARER and GSSAPI. key is the setting that selected the mechanism, for error
// messages.
func newClientMechanism(s settings, key string, log *slog.Logger) (sasl.Mechanism, userPassword, error) {
	if err := oneOf(mechanisms...)(s.mechanism); err != nil {
		return nil, userPassword{}, s.errorf(key, "%w", err)
	}
	options, err := s.jaasOptions()
	if err != nil {
		return nil, userPassword{}, err
	}
	if s.mechanism == kerberos.Mechanism {
		mechanism, err := newKerberosInitiator(s, options, log)
		return mechanism, userPassword{}, err
	}
	if s.mechanism == oauthMechanism {
		extensions, err := saslExtensions(s, options)
		if err != nil {
			return nil, userPassword{}, err
		}
		source, err := newTokenSource(s, options, log)
		if err != nil && strings.HasPrefix(s.get("sasl.login.callback.handler.class"), "software.amazon.msk.") {
			err = s.errorf(key, "for Amazon MSK, set sasl.mechanism=%s and remove sasl.jaas.config", AWSMechanism)
		}
		mechanism := oauth.Oauth(func(ctx context.Context) (oauth.Auth, error) {
			token, err := source.token(ctx)
			return oauth.Auth{Token: token, Extensions: extensions}, err
		})
		return mechanism, userPassword{}, err
	}
	creds := userPassword{
		user:     cmp.Or(s.props["sasl.username"], options["username"]),
		password: cmp.Or(s.props["sasl.password"], options["password"]),
	}
	scramAuth := scram.Auth{User: creds.user, Pass: creds.password, IsToken: strings.EqualFold(options["tokenauth"], "true")}
	switch {
	case creds.user == "" || creds.password == "":
		return nil, creds, s.errorf(s.scopedKey("sasl.jaas.config"), "%s needs a username and a password", s.mechanism)
	case s.mechanism == plainMechanism:
		return plain.Auth{User: creds.user, Pass: creds.password}.AsMechanism(), creds, nil
	case s.mechanism == scram256Mechanism:
		return scramAuth.AsSha256Mechanism(), creds, nil
	}
	return scramAuth.AsSha512Mechanism(), creds, nil
}
