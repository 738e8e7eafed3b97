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
)

// login is the credentials with which a client or node authenticates.
type login struct{ user, password string }

// Client returns the TLS configuration and SASL mechanism for a Kafka client's properties. Either is nil if
// the protocol does not use it. The caller passes the TLS configuration to ForHost for each connection.
//
// Client reads the Java client's keys, librdkafka's keys for passwords and PEM files, and
// sasl.oauthbearer.token for a literal token. It ignores all others.
func Client(props Properties) (cfg *tls.Config, mechanism sasl.Mechanism, err error) {
	s, log := settings{props: props}, slog.New(slog.DiscardHandler)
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
	}
	if protocol.SASL() {
		s.mechanism = strings.ToUpper(cmp.Or(s.get("sasl.mechanism"), s.get("sasl.mechanisms")))
		mechanism, _, err = newClientMechanism(s, "sasl.mechanism", log)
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
// password, which are empty for OAUTHBEARER. key is the setting that selected the mechanism, for error
// messages.
func newClientMechanism(s settings, key string, log *slog.Logger) (sasl.Mechanism, login, error) {
	if err := oneOf(mechanisms...)(s.mechanism); err != nil {
		return nil, login{}, s.errorf(key, "%w", err)
	}
	options, err := s.jaasOptions()
	if err != nil {
		return nil, login{}, err
	}
	if s.mechanism == oauthMechanism {
		source, err := newTokenSource(s, options, log)
		return oauth.Oauth(func(ctx context.Context) (oauth.Auth, error) {
			token, err := source.token(ctx)
			return oauth.Auth{Token: token}, err
		}), login{}, err
	}
	l := login{cmp.Or(s.props["sasl.username"], options["username"]), cmp.Or(s.props["sasl.password"], options["password"])}
	switch {
	case l.user == "" || l.password == "":
		return nil, l, s.errorf(s.scoped("sasl.jaas.config"), "%s needs a username and a password", s.mechanism)
	case s.mechanism == plainMechanism:
		return plain.Auth{User: l.user, Pass: l.password}.AsMechanism(), l, nil
	case s.mechanism == scram256Mechanism:
		return scram.Auth{User: l.user, Pass: l.password}.AsSha256Mechanism(), l, nil
	}
	return scram.Auth{User: l.user, Pass: l.password}.AsSha512Mechanism(), l, nil
}
