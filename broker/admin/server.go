package admin

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	stdlog "log"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/standalone"
)

const (
	// maxConnections keeps HTTP clients from taking the broker's memory and descriptors.
	maxConnections = 128
	maxHeaderBytes = 64 << 10
)

// Serve starts a broker's HTTP server on addr. The result's Addr has the port that was
// bound, and its Close stops the server.
func Serve(b *standalone.Broker, addr string, cfg Config, log *slog.Logger) (*http.Server, error) {
	users := newAuthority(b)
	loginRequired := cfg.loginRequired(b)
	// The two ways to log in: the passwords or tokens of a SASL listener, and client certificates.
	saslLogin, certificateLogin := b.Security().HTTPLogins()
	var tlsConfig *tls.Config
	if cfg.TLS {
		httpTLS, err := b.Security().HTTPTLS()
		if err != nil {
			return nil, fmt.Errorf("pawl.http.tls: %w", err)
		}
		tlsConfig = httpTLS.ServerConfig()
		if certificateLogin {
			users.tls = httpTLS
		}
	}

	// Login is required, but neither way is available. That is an error if the configuration asks for login
	// explicitly, and a warning if the requirement only follows from the Kafka listeners.
	if loginRequired && !saslLogin && users.tls == nil {
		if cfg.RequireLogin {
			return nil, errors.New("pawl.http.auth=required needs a SASL listener, or pawl.http.tls with ssl.client.auth")
		}
		if !cfg.PublicMetrics {
			log.Warn("no HTTP client can log in; that needs both pawl.http.tls and ssl.client.auth, or pawl.http.metrics.public for metrics alone")
		}
	}

	server, bound, err := listenAndServe(addr, tlsConfig, routes(b, cfg, users, log), log)
	if err != nil {
		return nil, err
	}
	scheme := "http"
	if cfg.TLS {
		scheme = "https"
	}
	log.Info("HTTP server listening", slog.String("listener", server.Addr), slog.String("url", scheme+"://"+server.Addr+"/"), slog.Bool("login", loginRequired))
	warnIfOpen(log, bound, loginRequired, cfg.TLS)
	return server, nil
}

// ServeWaiting starts the HTTP server of a broker that waits for its controllers before it can
// start. /live succeeds, and every other route responds with 503.
func ServeWaiting(brokerConfig *standalone.Config, addr string, cfg Config, log *slog.Logger) (*http.Server, error) {
	var tlsConfig *tls.Config
	if cfg.TLS {
		httpTLS, err := brokerConfig.HTTPTLS()
		if err != nil {
			return nil, fmt.Errorf("pawl.http.tls: %w", err)
		}
		tlsConfig = httpTLS.ServerConfig()
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /live", serveLive)
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "starting: waiting for a controller to respond", http.StatusServiceUnavailable)
	})
	server, _, err := listenAndServe(addr, tlsConfig, mux, log)
	return server, err
}

// listenAndServe serves HTTPS unless tlsConfig is nil. Closing the server frees its port.
func listenAndServe(addr string, tlsConfig *tls.Config, handler http.Handler, log *slog.Logger) (*http.Server, *net.TCPAddr, error) {
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, nil, fmt.Errorf("listen on %s for HTTP: %w", addr, err)
	}
	if tlsConfig != nil {
		listener = tls.NewListener(listener, tlsConfig)
	}
	connections := &connectionLimit{limit: maxConnections}
	serving := make(chan struct{})
	server := &http.Server{
		Addr: listener.Addr().String(), Handler: handler, ConnState: connections.onStateChange, MaxHeaderBytes: maxHeaderBytes,
		// pprof extends the write timeout for long profiles.
		ReadTimeout: 10 * time.Second, WriteTimeout: time.Minute, IdleTimeout: 90 * time.Second,
		ErrorLog: stdlog.New(errorLog{log}, "", 0),
		BaseContext: func(net.Listener) context.Context { // called once the server owns the listener
			close(serving)
			return context.Background()
		},
	}
	go func() {
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			log.Error("HTTP server failed", slog.Any("err", err))
		}
	}()
	// Wait until Serve has registered the listener. An earlier Close would return with the port still
	// bound.
	<-serving
	return server, listener.Addr().(*net.TCPAddr), nil
}

// warnIfOpen warns about a listener that other machines can reach without login or without encryption.
func warnIfOpen(log *slog.Logger, addr *net.TCPAddr, login, encrypted bool) {
	if addr.IP.IsLoopback() {
		return
	}
	listener := slog.String("listener", addr.String())
	switch {
	case !login:
		log.Warn("HTTP listener is open beyond loopback without authentication; it exposes metrics, names and settings", listener)
	case !encrypted:
		log.Warn("HTTP listener accepts credentials beyond loopback without encryption; set pawl.http.tls=true", listener)
	}
}

// errorLog receives the messages of net/http. Any client can cause a failed handshake, and
// every TCP health check does, so those are debug messages.
type errorLog struct{ log *slog.Logger }

func (e errorLog) Write(line []byte) (int, error) {
	message := strings.TrimSpace(string(line))
	if strings.HasPrefix(message, "http: TLS handshake error") {
		e.log.Debug("HTTPS handshake failed", slog.String("err", message))
	} else {
		e.log.Warn("HTTP server error", slog.String("err", message))
	}
	return len(line), nil
}
