package standalone

// This file checks a configuration without starting a node.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/server/host"
	"github.com/pawlbroker/pawl/broker/server/security"
	"github.com/pawlbroker/pawl/broker/server/tcp"
)

// ErrClusterID is an error of CheckPeers.
var ErrClusterID = errors.New("the cluster id differs")

// Check returns the error with which Start would reject a configuration, or else the node's security settings. It opens
// no port and no data directory.
func Check(cfg Config, log *slog.Logger) (*security.Node, error) {
	if _, err := cfg.checkJournalDir(); err != nil {
		return nil, err
	}
	if err := cmp.Or(cfg.addBootstrapUsers(), (&monitorHost{log: log}).addSenders(&cfg.Node)); err != nil {
		return nil, err
	}
	cfg.Machine = &Machine{Listen: func(addr string) (net.Listener, error) {
		resolved, err := net.ResolveTCPAddr("tcp", addr)
		return unboundListener{addr: resolved}, err
	}}
	// The ids are placeholders for those in the data directories.
	cfg.Node.ClusterID, cfg.Node.MetadataOnly = "unknown", cfg.MetadataOnly
	cfg.Node.DataDir, _ = filepath.Abs(cfg.DataDir)
	cfg.Node.DataDirID[0] = 1
	for _, dir := range cfg.MoreDirs {
		path, _ := filepath.Abs(dir)
		cfg.Node.MoreDirs = append(cfg.Node.MoreDirs, broker.Dir{Path: path, Failure: "not opened"})
	}
	b := &Broker{listeners: new([]tcp.Listener), metadataDir: &host.Directory{Identity: host.Identity{ClusterID: cfg.Node.ClusterID}}}
	_, err := b.configure(&cfg, log)
	if b.server != nil {
		b.server.Close()
	}
	if b.peers.client != nil {
		b.peers.client.Close()
	}
	return b.security, err
}

type unboundListener struct{ addr net.Addr }

func (l unboundListener) Addr() net.Addr          { return l.addr }
func (unboundListener) Accept() (net.Conn, error) { return nil, net.ErrClosed }
func (unboundListener) Close() error              { return nil }

// CheckPeers returns an error if some voters respond, but none would admit the node with an empty data directory.
func CheckPeers(ctx context.Context, cfg Config) (rejection error) {
	node, err := cfg.loadSecurity(nil, nil, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	hellos, errs := probeAll(ctx, cfg.Cluster.controllerAddrs(), node.Peer)
	for _, err := range errs {
		netErr, ok := errors.AsType[*net.OpError](err)
		isSilent := ok && netErr.Op == "dial" || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, net.ErrClosed)
		if err != nil && !isSilent {
			rejection = fmt.Errorf("%w; the protocol and the certificate's subject must stay, and all nodes must first trust a new CA", err)
		}
	}
	id := cmp.Or(cfg.ClusterID, cfg.Cluster.defaultClusterID())
	for _, hello := range hellos {
		if id == "" || hello.ClusterID == id || hello.ClusterID == cfg.ProposedClusterID {
			return nil
		}
		rejection = fmt.Errorf("%w; set cluster.id to %s", ErrClusterID, hello.ClusterID)
	}
	return rejection
}
