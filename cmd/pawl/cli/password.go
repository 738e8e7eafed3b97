package cli

// This file reads password files. The password is a file's first line. A credential may also have been created from
// the whole file, as the Helm chart does with a Secret that ends in a newline, so a command tries that second.

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"maps"
	"math"
	"net"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/pawlbroker/pawl/broker/health"
	"github.com/pawlbroker/pawl/broker/textfile"
)

const (
	passwordFileKey = "sasl.password.location"
	// verbatimPasswordKey holds that file's whole content in a clientConfig, if it differs from the password.
	verbatimPasswordKey = "sasl.password.verbatim"
)

// readPasswordLine returns the first line of a text, which is longer than maxBytes if it was truncated.
func readPasswordLine(r io.Reader, maxBytes int64) (string, error) {
	line, err := bufio.NewReader(io.LimitReader(textfile.NewReader(r), maxBytes+1)).ReadString('\n')
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return strings.TrimSuffix(line, "\n"), err
}

// choosePassword removes sasl.password.location if the same file, or the same command line, has another password.
func (c clientConfig) choosePassword() {
	if c[passwordFileKey] == "" || c[passwordKey]+c[jaasKey] == "" {
		return
	}
	delete(c, passwordFileKey)
	if c[passwordKey] == "" {
		delete(c, userKey)
	}
}

// readPassword replaces sasl.password.location by the password in that file.
func (c clientConfig) readPassword() error {
	path := c[passwordFileKey]
	delete(c, passwordFileKey)
	if path == "" {
		return nil
	}
	content, err := os.ReadFile(path)
	if err != nil { // without the path, which may be a password given by mistake
		return Usage("%s: %v", passwordFileKey, errors.Unwrap(err))
	}
	line, err := readPasswordLine(bytes.NewReader(content), math.MaxInt32) // another cluster may take a long token
	if err != nil {
		return Usage("%s: %v", passwordFileKey, err)
	}
	if len(content) == 0 && c.protocol().SASL() && c.loginKind() == "password" {
		return Usage("%s: the file is empty", passwordFileKey)
	}
	c[passwordKey] = cmp.Or(line, string(content))
	if c[passwordKey] != string(content) && !bytes.Contains(content, []byte{0}) { // no password has the NUL of UTF-16
		c[verbatimPasswordKey] = string(content)
	}
	return nil
}

// credentials is clientConfig.credentials with both readings of a password file.
func (a *App) credentials() (*tls.Config, sasl.Mechanism, error) {
	tlsConfig, mechanism, err := a.config.credentials()
	if err != nil || mechanism == nil || a.config[verbatimPasswordKey] == "" || a.config.loginKind() != "password" {
		return tlsConfig, mechanism, err
	}
	other := maps.Clone(a.config)
	other[passwordKey], other["security.protocol"] = other[verbatimPasswordKey], "SASL_PLAINTEXT" // a store may be a pipe
	_, verbatim, err := other.credentials()
	return tlsConfig, passwordTrial{a, tlsConfig, []sasl.Mechanism{mechanism, verbatim}}, err
}

// passwordTrial logs in with the first of its mechanisms that a broker accepts. A broker closes the connection after a
// failed login, so each is tried on a connection of its own, until App.acceptedLogin is known.
type passwordTrial struct {
	app        *App
	tls        *tls.Config
	mechanisms []sasl.Mechanism
}

func (t passwordTrial) Name() string { return t.mechanisms[0].Name() }

func (t passwordTrial) Authenticate(ctx context.Context, addr string) (_ sasl.Session, _ []byte, err error) {
	if accepted := t.app.acceptedLogin.Load(); accepted != nil {
		return (*accepted).Authenticate(ctx, addr)
	}
	for _, m := range t.mechanisms {
		if err = t.try(ctx, addr, m); err == nil {
			t.app.acceptedLogin.Store(&m)
			return m.Authenticate(ctx, addr)
		}
		if !errors.Is(err, kerr.SaslAuthenticationFailed) {
			break
		}
	}
	return nil, nil, err
}

func (t passwordTrial) try(ctx context.Context, addr string, m sasl.Mechanism) error {
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) {
		return t.app.dialer.Connect(ctx, addr, t.tls)
	}
	client, err := t.app.newClient([]string{addr}, []kgo.Opt{kgo.Dialer(dial), kgo.SASL(m)}, healthCheckOption(), kgo.RequestRetries(0))
	if err != nil {
		return err
	}
	defer client.Close()
	_, err = client.SeedBrokers()[0].Request(ctx, &kmsg.ApiVersionsRequest{ClientSoftwareName: health.ClientSoftware, ClientSoftwareVersion: "1", NodeID: -1})
	return err
}
