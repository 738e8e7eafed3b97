package registryclient

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/server/security"
)

// The client properties of a registry, as Confluent's clients name them.
const (
	urlKey      = "schema.registry.url"
	userInfoKey = "basic.auth.user.info"
	sourceKey   = "basic.auth.credentials.source"
	tokenKey    = "bearer.auth.token"
	// KeyPrefix before an ssl key makes it apply to the registry alone.
	KeyPrefix = "schema.registry."
)

// PropertyKeys are the client properties that only this package reads.
var PropertyKeys = []string{urlKey, userInfoKey, sourceKey, tokenKey}

const (
	// defaultAddress is the registry of pawl dev.
	defaultAddress = "127.0.0.1:8081"
	// FlagUsage describes --registry.
	FlagUsage = "schema registry, URL,... (default http://" + defaultAddress + ", or PAWL_REGISTRY)"
)

// Config says where a registry is and how to log in to it.
type Config struct {
	// Addresses are URLs separated by commas. They default to the property schema.registry.url, and then to the
	// registry of pawl dev. One without a scheme uses TLS if security.protocol does.
	Addresses  string
	Properties security.Properties
	// Brokers are the bootstrap brokers, to which the SASL credentials of Properties belong.
	Brokers []string
	// Timeout bounds each request with its retries.
	Timeout time.Duration
	// IsSource says that this is the registry that an import reads from. Errors then suggest the flags --from and
	// --from-property instead of --registry and -X.
	IsSource bool
}

// New returns a client, which has not connected yet. Errors never quote a secret.
func New(cfg Config) (*Client, error) {
	addresses := cmp.Or(cfg.Addresses, cfg.Properties[urlKey])
	if _, hasKey := cfg.Properties[urlKey]; addresses == "" && !hasKey {
		// Default to the local registry only if the brokers are local too: its schema ids mean nothing in another
		// cluster.
		if slices.ContainsFunc(cfg.Brokers, func(broker string) bool { return !isLoopback(hostOf(broker)) }) {
			return nil, errors.New("the brokers are on another host: name their schema registry with --registry or PAWL_REGISTRY")
		}
		addresses = defaultAddress
	}
	urls, err := cfg.parseURLs(addresses)
	if err != nil {
		return nil, err
	}
	var tlsConfig *tls.Config
	if slices.ContainsFunc(urls, func(u *url.URL) bool { return u.Scheme == "https" }) {
		if tlsConfig, _, err = security.Client(cfg.tlsProperties()); err != nil {
			return nil, err
		}
	}
	c := &Client{timeout: cfg.Timeout, advice: cfg.advice()}
	for _, u := range urls {
		login, err := cfg.loginFor(u)
		if err != nil {
			return nil, err
		}
		c.servers = append(c.servers, newServer(u, tlsConfig, login))
	}
	return c, nil
}

func (cfg Config) parseURLs(addresses string) (urls []*url.URL, err error) {
	if strings.Contains(addresses, "@") {
		return nil, errors.New("the registry's address has credentials: give them in the property " + userInfoKey)
	}
	defaultScheme := "http://"
	if cfg.protocol().TLS() {
		defaultScheme = "https://"
	}
	for address := range strings.SplitSeq(addresses, ",") {
		text := strings.TrimSpace(address)
		if !strings.Contains(text, "://") {
			text = defaultScheme + text
		}
		u, err := url.Parse(strings.TrimRight(text, "/"))
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || strings.ContainsAny(text, "?#") {
			return nil, fmt.Errorf("registry address %q: want a URL such as https://host:8081", address)
		}
		urls = append(urls, u)
	}
	return urls, nil
}

func (cfg Config) protocol() security.Protocol {
	return security.Protocol(strings.ToUpper(cfg.Properties["security.protocol"]))
}

// tlsProperties returns the registry's own ssl keys, or the brokers' if it has none.
func (cfg Config) tlsProperties() security.Properties {
	own, shared := security.Properties{}, security.Properties{}
	for key, value := range cfg.Properties {
		if strings.HasPrefix(key, KeyPrefix+"ssl.") {
			own[strings.TrimPrefix(key, KeyPrefix)] = value
		} else if strings.HasPrefix(key, "ssl.") {
			shared[key] = value
		}
	}
	if len(own) == 0 {
		own = shared
	}
	own["security.protocol"] = "SSL"
	return own
}

// advice returns the hints for the errors about a registry that is unreachable or requires a login.
func (cfg Config) advice() advice {
	a := advice{unreachable: "start one with pawl dev or the setting pawl.registry.listen, or name one with --registry or PAWL_REGISTRY"}
	flag := "-X"
	if cfg.IsSource {
		a.unreachable, flag = "check --from", "--from-property"
	}
	switch {
	case cfg.hasRegistryCredentials():
		a.noLogin = fmt.Sprintf("the credentials were not sent, because %s names another registry; change that with %s %[1]s=URL", urlKey, flag)
	case cfg.protocol().SASL():
		a.noLogin = fmt.Sprintf("the SASL credentials are for the brokers; to send them to this server too, add %s %s=SASL_INHERIT", flag, sourceKey)
	default:
		a.noLogin = fmt.Sprintf("log in with %s %s=USER:PASSWORD", flag, userInfoKey)
	}
	return a
}

func hostOf(address string) string {
	if host, _, err := net.SplitHostPort(address); err == nil {
		return host
	}
	return address
}

func isLoopback(host string) bool {
	addr, _ := netip.ParseAddr(host)
	return host == "localhost" || addr.IsLoopback()
}
