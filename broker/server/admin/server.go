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
	"syscall"
	"time"

	"github.com/pawlbroker/pawl/broker/server/internal/descriptors"
	"github.com/pawlbroker/pawl/broker/server/internal/handshakes"
	"github.com/pawlbroker/pawl/broker/server/standalone"
)

const (
	maxHeaderBytes = 64 << 10
	// maxConnections keeps the clients of a listener from taking the broker's memory.
	maxConnections = 512
	drainTimeout   = 2 * time.Second
)

// listenerKind describes one of a node's HTTP listeners.
type listenerKind struct {
	name string // in log messages
	// exposes is what the listener gives a client that need not log in.
	exposes string
}

var (
	consoleListener  = listenerKind{"HTTP server", "metrics, names and settings"}
	registryListener = listenerKind{"schema registry", "schemas, for reading and writing"}
	proxyListener    = listenerKind{"HTTP proxy", "records, for reading and writing"}
)

// Addresses are the HTTP listeners of a node, as host:port. An empty one is off.
type Addresses struct {
	HTTP     string // pawl.http.listen
	Registry string // pawl.registry.listen
	Proxy    string // pawl.proxy.listen
	// HTTPFallback makes Start use a free port on loopback if the address in HTTP is already in use.
	HTTPFallback bool
}

// Servers are the running HTTP servers of a node.
type Servers struct {
	// Addresses has the ports that were bound.
	Addresses

	site    *site // the TLS settings, logins and quota that the servers share; nil if all listeners are off
	servers []*http.Server
}

// Start starts a broker's HTTP server, schema registry and HTTP proxy. cfg applies to all three.
func Start(b *standalone.Broker, addrs Addresses, cfg Config, log *slog.Logger) (*Servers, error) {
	if addrs.HTTP+addrs.Registry+addrs.Proxy == "" {
		return &Servers{}, nil
	}
	if addrs.Registry+addrs.Proxy != "" && isControllerOnly(b) {
		return nil, errors.New("pawl.registry.listen and pawl.proxy.listen need a node that is a broker and has a client listener")
	}
	site, err := openSite(b, cfg, log)
	if err != nil {
		return nil, err
	}
	return startServers(site, addrs)
}

func startServers(site *site, addrs Addresses) (*Servers, error) {
	s := &Servers{Addresses: addrs, site: site}
	if err := s.start(); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

func (s *Servers) start() error {
	if s.HTTP != "" {
		routes := s.site.routes()
		err := s.listen(consoleListener, &s.HTTP, routes)
		if s.HTTPFallback && errors.Is(err, syscall.EADDRINUSE) {
			s.site.log.Warn("the default HTTP address is in use; taking a free port unless pawl.http.listen is set", slog.String("address", s.HTTP))
			s.HTTP = "127.0.0.1:0"
			err = s.listen(consoleListener, &s.HTTP, routes)
		}
		if err != nil {
			return err
		}
	}
	if s.Registry != "" {
		handler := s.site.service("registry", "application/vnd.schemaregistry.v1+json", s.site.registryHandler())
		if err := s.listen(registryListener, &s.Registry, handler); err != nil {
			return fmt.Errorf("pawl.registry.listen: %w", err)
		}
	}
	if s.Proxy != "" {
		handler := s.site.service("proxy", "application/vnd.kafka.v2+json", s.site.proxyHandler())
		if err := s.listen(proxyListener, &s.Proxy, handler); err != nil {
			return fmt.Errorf("pawl.proxy.listen: %w", err)
		}
	}
	return nil
}

// listen starts a server on *addr, and replaces that with the address that was bound.
func (s *Servers) listen(kind listenerKind, addr *string, handler http.Handler) error {
	server, err := s.site.listen(kind, *addr, handler)
	if err != nil {
		return err
	}
	*addr = server.Addr
	s.servers = append(s.servers, server)
	return nil
}

// Drain stops the registry and the proxy, and waits briefly for their requests to complete. Call it before the
// broker's Shutdown, so that the proxy's consumers can leave their groups. The main HTTP server keeps serving the
// health probes /live and /ready until Close.
func (s *Servers) Drain() {
	ctx, cancel := context.WithTimeout(context.Background(), drainTimeout)
	defer cancel()
	for _, server := range s.servers {
		if server.Addr != s.HTTP && server.Shutdown(ctx) != nil {
			server.Close()
		}
	}
	if s.site != nil {
		s.site.close()
	}
}

// Close stops the servers and closes the Kafka clients of their callers.
func (s *Servers) Close() {
	for _, server := range s.servers {
		server.Close()
	}
	if s.site != nil {
		s.site.close()
	}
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
	listen := func(addr string) (net.Listener, error) { return net.Listen("tcp", addr) }
	server, _, err := listenAndServe(listen, addr, tlsConfig, mux, log)
	return server, err
}

// listenAndServe serves HTTPS unless tlsConfig is nil. Closing the server frees its port.
func listenAndServe(listen func(string) (net.Listener, error), addr string, tlsConfig *tls.Config, handler http.Handler,
	log *slog.Logger) (*http.Server, *connectionLimit, error) {
	listener, err := listen(addr)
	if err != nil {
		return nil, nil, fmt.Errorf("listen on %s for HTTP: %w", addr, err)
	}
	// The three listeners together stay below the half of the descriptors that data files leave to clients.
	connections := &connectionLimit{Listener: listener, limit: min(maxConnections, descriptors.Limit()/8), handshakes: handshakes.NewQueue()}
	listener = connections
	if tlsConfig != nil {
		listener = tls.NewListener(listener, tlsConfig)
	}
	serving := make(chan struct{})
	server := &http.Server{
		Addr: listener.Addr().String(), Handler: handler, MaxHeaderBytes: maxHeaderBytes,
		ConnContext: connectionContext, ConnState: connections.onStateChange,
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
	return server, connections, nil
}

// warnIfOpen warns about a listener that other machines can reach without login or without encryption.
func (k listenerKind) warnIfOpen(log *slog.Logger, addr *net.TCPAddr, login, encrypted bool) {
	if addr.IP.IsLoopback() {
		return
	}
	listener := slog.String("listener", addr.String())
	switch {
	case !login:
		log.Warn("HTTP listener is open beyond loopback without authentication; it exposes "+k.exposes, listener)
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
