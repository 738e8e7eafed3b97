// Package dev implements `pawl dev`, which runs a local multi-process cluster for
// application development.
package dev

import (
	"cmp"
	"fmt"
	"math"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
)

// maxNodes is the limit of --nodes.
const maxNodes = 9

// Node n's client port is that of --listen plus n-1. Its other ports add these offsets.
const (
	peerPortOffset = 100 // peer listener
	httpPortOffset = 200 // metrics and health
)

// maxVoters is the maximum size of the metadata quorum.
const maxVoters = 5

// node is one process of the cluster.
type node struct {
	ID       int    `json:"node"`
	PID      int    `json:"pid"`
	Listen   string `json:"listen"`
	Peers    string `json:"peers"` // the address to which other nodes connect
	HTTP     string `json:"http"`
	Registry string `json:"registry"`
	Proxy    string `json:"proxy"` // the address of the HTTP proxy
	DataDir  string `json:"dataDir"`

	settings   []string // key=value, before those of --set
	configFile string   // path of a server.properties, if any
	// proxyTarget is set if a proxy that injects network partitions listens on Peers. It is the address of the node's
	// own peer listener, to which that proxy forwards.
	proxyTarget string
}

// planNodes assigns ports and directories to n nodes. The first listens on listen.
func planNodes(n int, listen, dataDir string) ([]node, error) {
	if n < 1 || n > maxNodes {
		return nil, cli.Usage("--nodes %d: want 1 to %d", n, maxNodes)
	}
	host, portText, err := net.SplitHostPort(listen)
	port, portErr := strconv.ParseUint(portText, 10, 16)
	if err != nil || portErr != nil || host == "" {
		return nil, cli.Usage("--listen %s: want host:port, such as 127.0.0.1:9092", listen)
	}
	lastPort := int(port) + httpPortOffset + n - 1
	if port == 0 || lastPort > math.MaxUint16 {
		return nil, cli.Usage("--listen %s: the ports up to %d are needed, want a port from 1 to %d; for free ports, give --control instead", listen, lastPort, math.MaxUint16+1-httpPortOffset-n)
	}
	nodes := make([]node, n)
	for i := range nodes {
		addr := func(offset int) string { return net.JoinHostPort(host, strconv.Itoa(int(port)+offset+i)) }
		nodes[i] = node{
			ID: i + 1, Listen: addr(0), Peers: addr(peerPortOffset), HTTP: addr(httpPortOffset),
			DataDir: filepath.Join(dataDir, strconv.Itoa(i+1)),
		}
	}
	return nodes, nil
}

// checkClientPorts returns an error if a new node cannot listen for clients. A new cluster cannot bootstrap without all
// of its voters, so the other nodes would wait forever. A node with a data directory may already run on its own.
func checkClientPorts(nodes []node) error {
	for _, n := range nodes {
		if _, err := os.Stat(n.DataDir); err == nil {
			continue
		}
		listener, err := net.Listen("tcp", n.Listen)
		if err != nil {
			return fmt.Errorf("node %d: %w: free that address, or choose another with --listen", n.ID, err)
		}
		listener.Close()
	}
	return nil
}

// voters returns the nodes of the metadata quorum. Their number is odd, since an even
// number tolerates no more failures.
func voters(nodes []node) []node {
	n := min(len(nodes), maxVoters)
	if n%2 == 0 {
		n--
	}
	return nodes[:n]
}

// serveArgs returns the command line of node i.
func serveArgs(nodes []node, i int, set []string) []string {
	n := &nodes[i]
	args := []string{"serve", "--node-id", strconv.Itoa(n.ID), "--data-dir", n.DataDir, "--listen", n.Listen, "--http", n.HTTP}
	if n.configFile != "" {
		args = append(args, "--config", n.configFile)
	}
	if len(nodes) > 1 {
		var controllers []string
		for _, v := range voters(nodes) {
			controllers = append(controllers, fmt.Sprintf("%d@%s", v.ID, v.Peers))
		}
		args = append(args, "--peer-listen", cmp.Or(n.proxyTarget, n.Peers), "--controllers", strings.Join(controllers, ","))
		if n.proxyTarget != "" {
			args = append(args, "--peer-advertise", n.Peers)
		}
		// All nodes have the same settings, but an earlier run may have registered them with an authorizer.
		if n.configFile == "" && !slices.ContainsFunc(set, func(s string) bool { return strings.HasPrefix(s, "super.users=") }) {
			args = append(args, "--set", "authorizer.class.name=")
		}
	}
	for _, s := range slices.Concat(n.settings, set) {
		if dir := journalDir(s, nodes, i); dir != "" {
			s = journalDirPrefix + dir
		}
		args = append(args, "--set", s)
	}
	return args
}

const journalDirPrefix = "pawl.journal.dir="

// journalDir returns node i's own subdirectory if a setting gives several nodes one journal directory, and otherwise "".
func journalDir(setting string, nodes []node, i int) string {
	dir, ok := strings.CutPrefix(setting, journalDirPrefix)
	if !ok || dir == "" || len(nodes) == 1 {
		return ""
	}
	return filepath.Join(dir, strconv.Itoa(nodes[i].ID))
}
