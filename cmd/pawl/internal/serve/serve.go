// Package serve implements `pawl serve`, which runs a broker in the foreground.
package serve

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/server/admin"
	"github.com/pawlbroker/pawl/broker/server/standalone"
)

// options is what `pawl serve` was asked to do.
type options struct {
	broker   standalone.Config
	httpAddr string       // address of the HTTP server, or empty for none
	admin    admin.Config // the HTTP server's other settings

	registryAddr, proxyAddr string // empty for none

	httpFallback bool // take a free port if httpAddr is in use

	cgroupLimitBytes int64 // the cgroup memory limit, or 0 for none
}

// run serves until ctx ends, and then shuts down gracefully. It prints "ready" to out once the broker
// serves clients. A broker that must restart to join a recovered metadata quorum stops with
// broker.ErrRestart, and run then starts it again.
func run(ctx context.Context, opts options, out io.Writer, log *slog.Logger) error {
	for {
		if err := runBroker(ctx, opts, out, log); !errors.Is(err, broker.ErrRestart) {
			return err
		}
		if ctx.Err() != nil {
			return nil
		}
	}
}

// runBroker starts a broker and returns when it has stopped.
func runBroker(ctx context.Context, opts options, out io.Writer, log *slog.Logger) error {
	start := time.Now()
	limitMemory(opts) // sets the Go runtime's soft memory limit, which tuneMemory then keeps adjusting
	// Lower max.connections if the open file limit cannot accommodate it.
	opts.broker.TCP.MaxConnections = limitClients(opts.broker.TCP.MaxConnections, openFiles(), log)
	// systemd sets SYSTEMD_EXEC_PID to the process that it starts for a service.
	isService := os.Getenv("SYSTEMD_EXEC_PID") == strconv.Itoa(os.Getpid())
	for _, dir := range append([]string{opts.broker.DataDir}, opts.broker.MoreDirs...) {
		warnIfTemporary(dir, isService, log)
	}
	if dir := opts.broker.Node.Broker.Text("pawl.journal.dir"); dir != "" && isService && isTemporary(dir) {
		log.Warn("the journal directory is temporary, so systemd or a reboot may delete it; change pawl.journal.dir", slog.String("journal_dir", dir))
	}

	if err := discoverControllers(ctx, &opts, log); err != nil {
		if errors.Is(err, context.Canceled) {
			return nil
		}
		return err
	}
	b, err := standalone.Start(opts.broker, log)
	if err != nil {
		return err
	}
	log = b.Logger()
	addrs := admin.Addresses{HTTP: opts.httpAddr, HTTPFallback: opts.httpFallback, Registry: opts.registryAddr, Proxy: opts.proxyAddr}
	servers, err := admin.Start(b, addrs, opts.admin, log)
	if err != nil {
		return errors.Join(err, b.Shutdown())
	}
	defer servers.Close()
	notifyStarted("listening, and waiting to join the cluster", log)

	select {
	case <-b.Ready():
		log.Info("ready", slog.Duration("after", time.Since(start)))
		fmt.Fprintln(out, "ready")
		notifyStarted("joined the cluster", log)
	case <-b.Done():
	case <-ctx.Done():
	}
	tuneCtx, stop := context.WithCancel(ctx)
	defer stop()
	go tuneMemory(tuneCtx, b, opts)
	select {
	case <-b.Done():
		return b.Wait()
	case <-ctx.Done():
	}

	log.Info("shutting down")
	servers.Drain()
	err = b.Shutdown()
	log.Info("stopped", slog.Bool("clean", err == nil))
	return err
}

// discoverControllers waits for a controller if the node cannot start without asking one, as when it has yet to learn
// the cluster id. A temporary HTTP server responds to liveness probes meanwhile.
func discoverControllers(ctx context.Context, opts *options, log *slog.Logger) error {
	if opts.httpAddr != "" && opts.broker.WaitsForControllers() {
		// An error here recurs, and is reported, when the broker's own server starts.
		if server, err := admin.ServeWaiting(&opts.broker, opts.httpAddr, opts.admin, log); err == nil {
			defer server.Close()
		}
	}
	if opts.broker.WaitsForControllers() {
		notifyStarted("waiting for the controllers", log)
	}
	return opts.broker.Discover(ctx, log)
}

// warnIfTemporary warns about a service whose data is where Kafka's sample configurations put it.
func warnIfTemporary(dataDir string, isService bool, log *slog.Logger) {
	dir, _ := filepath.Abs(dataDir) // Start reports an error
	if isService && isTemporary(dir) {
		log.Warn("the data directory is temporary, so systemd or a reboot may delete it; move it and set log.dirs", slog.String("data_dir", dir))
	}
}

func isTemporary(path string) bool {
	return strings.HasPrefix(path+"/", "/tmp/") || strings.HasPrefix(path+"/", "/var/tmp/")
}
