// Package dev implements `pawl dev`, which runs a local multi-process cluster for
// application development.
package dev

import (
	"cmp"
	"fmt"
	"net"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/pawlbroker/pawl/cmd/pawl/cli"
)

// maxNodes is the limit of --nodes.
const maxNodes = 9

// Node n's client port is that of --listen plus n-1. Its other ports add these offsets.
const (
	peerPorts = 100 // peer listener
	httpPorts = 200 // metrics and health
)

// maxVoters is the maximum size of the metadata quorum.
const maxVoters = 5

// node is one process of the cluster.
type node struct {
	ID      int    `json:"node"`
	PID     int    `json:"pid"`
	Listen  string `json:"listen"`
	Peers   string `json:"peers"`
	HTTP    string `json:"http"`
	DataDir string `json:"dataDir"`

	config  string // path of a server.properties, if any
	proxied string // the peer listener, if a proxy listens on Peers
}

// plan assigns ports and directories to n nodes. The first listens on listen.
func plan(n int, listen, dataDir string) ([]node, error) {
	if n < 1 || n > maxNodes {
		return nil, cli.Usage("--nodes %d: want 1 to %d", n, maxNodes)
	}
	host, text, err := net.SplitHostPort(listen)
	port, bad := strconv.ParseUint(text, 10, 16)
	if err != nil || bad != nil || host == "" {
		return nil, cli.Usage("--listen %s: want host:port, such as 127.0.0.1:9092", listen)
	}
	if last := int(port) + httpPorts + n - 1; port == 0 || last > 1<<16-1 {
		return nil, cli.Usage("--listen %s: the ports up to %d are needed, want a port from 1 to %d", listen, last, 1<<16-httpPorts-n)
	}
	nodes := make([]node, n)
	for i := range nodes {
		at := func(offset int) string { return net.JoinHostPort(host, strconv.Itoa(int(port)+offset+i)) }
		nodes[i] = node{
			ID: i + 1, Listen: at(0), Peers: at(peerPorts), HTTP: at(httpPorts),
			DataDir: filepath.Join(dataDir, strconv.Itoa(i+1)),
		}
	}
	return nodes, nil
}

// voters returns the nodes of the metadata quorum. Their number is odd, since an even
// number tolerates no more failures.
func voters(nodes []node) []node {
	n := min(len(nodes), maxVoters)
	// Round n down to an odd number.
	return nodes[:n-(n+1)%2]
}

// arguments returns the command line of node i.
func arguments(nodes []node, i int, set []string) []string {
	n := &nodes[i]
	args := []string{"serve", "--node-id", strconv.Itoa(n.ID), "--data-dir", n.DataDir, "--listen", n.Listen, "--http", n.HTTP}
	if n.config != "" {
		args = append(args, "--config", n.config)
	}
	if len(nodes) > 1 {
		var controllers []string
		for _, v := range voters(nodes) {
			controllers = append(controllers, fmt.Sprintf("%d@%s", v.ID, v.Peers))
		}
		args = append(args, "--peer-listen", cmp.Or(n.proxied, n.Peers), "--controllers", strings.Join(controllers, ","))
		if n.proxied != "" {
			args = append(args, "--peer-advertise", n.Peers)
		}
		for _, d := range defaults(len(nodes)) {
			args = append(args, "--set", d)
		}
	}
	for _, s := range set {
		args = append(args, "--set", s)
	}
	return args
}

// defaults returns the replication settings for a cluster of the given size: up to three replicas, of which
// half, rounded up, must be in sync.
func defaults(nodes int) []string {
	replicas := min(nodes, 3)
	return []string{
		fmt.Sprintf("default.replication.factor=%d", replicas),
		fmt.Sprintf("min.insync.replicas=%d", replicas/2+replicas%2),
	}
}
