package registryclient

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/server/security"
)

// login returns the value of a request's Authorization header.
type login func(context.Context) (string, error)

func fixedLogin(authorization string) login {
	return func(context.Context) (string, error) { return authorization, nil }
}

func basic(userInfo string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(userInfo))
}

func (cfg Config) inheritsSASL() bool { return cfg.Properties[sourceKey] == "SASL_INHERIT" }

func (cfg Config) hasRegistryCredentials() bool {
	return cfg.Properties[userInfoKey] != "" || cfg.Properties[tokenKey] != "" || cfg.inheritsSASL()
}

// checkCredentials rejects properties of the registry's credentials that are malformed or contradict each other.
func (cfg Config) checkCredentials() error {
	userInfo, token, source := cfg.Properties[userInfoKey], cfg.Properties[tokenKey], cfg.Properties[sourceKey]
	switch {
	case source != "" && source != "USER_INFO" && !cfg.inheritsSASL():
		return fmt.Errorf("%s: want USER_INFO or SASL_INHERIT", sourceKey)
	case userInfo != "" && !strings.Contains(userInfo, ":"), userInfo == "" && source == "USER_INFO":
		return fmt.Errorf("%s: want USER:PASSWORD", userInfoKey)
	case userInfo != "" && token != "", cfg.inheritsSASL() && (userInfo != "" || token != ""):
		return fmt.Errorf("%s, %s and SASL_INHERIT are mutually exclusive", userInfoKey, tokenKey)
	case cfg.inheritsSASL() && !cfg.protocol().SASL():
		return errors.New("SASL_INHERIT needs a security.protocol with SASL")
	}
	return nil
}

// loginFor returns the credentials that may be sent to the server at u, or nil if there are none:
//   - Credentials that were given for the registry go only to the servers of schema.registry.url, if that is set.
//   - Without those, the brokers' SASL credentials go to a server that proves with TLS that it is on the
//     host of a bootstrap broker. That is where pawl's registry runs.
func (cfg Config) loginFor(u *url.URL) (login, error) {
	if err := cfg.checkCredentials(); err != nil {
		return nil, err
	}
	if !cfg.hasRegistryCredentials() {
		onBrokerHost := slices.ContainsFunc(cfg.Brokers, func(broker string) bool { return strings.EqualFold(hostOf(broker), u.Hostname()) })
		if cfg.protocol().SASL() && cfg.protocol().TLS() && u.Scheme == "https" && onBrokerHost {
			return cfg.saslLogin()
		}
		return nil, nil
	}
	if cfg.Properties[urlKey] != "" {
		owners, err := cfg.parseURLs(cfg.Properties[urlKey])
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(owners, func(owner *url.URL) bool { return owner.String() == u.String() }) {
			return nil, nil
		}
	}
	userInfo, token := cfg.Properties[userInfoKey], cfg.Properties[tokenKey]
	switch {
	case userInfo != "":
		return fixedLogin(basic(userInfo)), nil
	case token != "":
		return fixedLogin("Bearer " + token), nil
	}
	return cfg.saslLogin()
}

// saslLogin logs in with the SASL user and password, or token. It takes them from the first message of PLAIN
// (RFC 4616) or OAUTHBEARER (RFC 7628), so that package security alone reads JAAS and refreshes tokens.
func (cfg Config) saslLogin() (login, error) {
	if m := strings.ToUpper(cfg.Properties["sasl.mechanism"]); m == security.AWSMechanism || m == "GSSAPI" { // these have no form for HTTP
		return nil, nil
	}
	props := maps.Clone(cfg.Properties)
	usesToken := strings.EqualFold(props["sasl.mechanism"], "OAUTHBEARER")
	if !usesToken {
		props["sasl.mechanism"] = "PLAIN"
	}
	_, mechanism, err := security.Client(props)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context) (string, error) {
		_, message, err := mechanism.Authenticate(ctx, "")
		if usesToken {
			// The message has the field "\x01auth=Bearer TOKEN\x01".
			_, rest, _ := strings.Cut(string(message), "\x01auth=")
			authorization, _, _ := strings.Cut(rest, "\x01")
			return authorization, err
		}
		// The message is "AUTHZID\x00USER\x00PASSWORD".
		_, userAndPassword, _ := strings.Cut(string(message), "\x00")
		return basic(strings.Replace(userAndPassword, "\x00", ":", 1)), err
	}, nil
}
