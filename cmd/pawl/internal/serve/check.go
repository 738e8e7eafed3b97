package serve

import (
	"errors"
	"fmt"
	"io"
	"log/slog"

	"github.com/pawlbroker/pawl/broker/server/standalone"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
)

// check is `pawl serve --check`.
func check(opts options, out io.Writer, log *slog.Logger) error {
	security, err := standalone.Check(opts.broker, log)
	if err == nil && opts.httpAddr+opts.registryAddr+opts.proxyAddr != "" {
		bySASL, byCertificate := security.HTTPLogins()
		if canLogIn := bySASL || byCertificate && opts.admin.TLS; opts.admin.RequireLogin && !canLogIn {
			err = errors.New("pawl.http.auth=required needs a SASL listener, or pawl.http.tls with ssl.client.auth")
		} else if opts.admin.TLS {
			_, err = security.HTTPTLS()
		}
	}
	if err != nil {
		return cli.Usage("%v", err)
	}
	_, err = fmt.Fprintln(out, "the configuration is valid; ports, directories and other nodes were not checked")
	return err
}
