// Package brokerconfig converts loaded settings to the configuration of a broker.
package brokerconfig

import (
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/config"
	"github.com/pawlbroker/pawl/broker/server/standalone"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/sys/memory"
)

// From returns the broker configuration that c describes. In the result, Node configures the broker core,
// Cluster the connections to other nodes, TCP the client connections, and Record the flight recorder, which
// saves the node's input for replay. In both c and Node, the field Broker holds the settings by Kafka key.
func From(c config.Serve) (b standalone.Config, err error) {
	b = standalone.DefaultConfig(c.NodeID)
	b.ClusterID = c.ClusterID
	b.ProposedClusterID = c.ProposedClusterID
	b.DataDir = c.DataDir
	b.MoreDirs = c.MoreDirs
	b.MetadataOnly = c.MetadataOnly

	b.Listen = c.Listen
	if b.Node.Host, b.Node.Port, err = splitAdvertised("--advertise", c.Advertise); err != nil {
		return b, err
	}
	b.Security = c.Security
	for _, l := range c.Listeners {
		b.Listeners = append(b.Listeners, standalone.Listener(l))
	}
	b.Record = standalone.Record{Dir: c.RecordDir, MaxBytes: c.RecordMaxBytes}

	b.Node.Role = c.Role
	b.Cluster.Listen = c.PeerListen
	b.Cluster.BootstrapServers = c.BootstrapServers
	// Port 0 means the port that the peer listener is eventually bound to, so only the host is set.
	if host, port, _ := net.SplitHostPort(c.PeerAdvertise); port == "0" {
		b.Cluster.Host = host
	} else if b.Cluster.Host, b.Cluster.Port, err = splitAdvertised("--peer-advertise", c.PeerAdvertise); err != nil {
		return b, err
	}
	for _, voter := range c.Controllers {
		b.Cluster.Controllers = append(b.Cluster.Controllers, wire.Peer(voter))
	}

	b.Node.Rack = c.Rack
	b.Node.Broker = c.Broker
	b.Node.CheckpointBytes = c.CheckpointBytes
	b.Node.Partition.FetchMaxBytes = c.FetchMaxBytes
	b.Node.Partition.FollowMaxBytes = memory.FollowerBacklog.Bytes()
	b.Node.TransferBytes = memory.Transfers.Bytes()
	setReplication(&b.Node, c.Broker)
	// Kafka accepts values outside the range that package storage allows, so they are clamped.
	b.Storage.IndexIntervalBytes = min(max(c.Broker.Int("log.index.interval.bytes"), 1), 1<<30)

	b.TCP.RequestMemory = c.MemoryMax
	b.TCP.MaxRequestBytes = c.SocketRequestMaxBytes
	b.TCP.MaxDecompressed = max(b.TCP.MaxDecompressed, c.MaxDecompressedBytes)
	b.TCP.MaxConnections = c.MaxConnections
	b.TCP.IdleTimeout = c.ConnectionsMaxIdle
	return b, nil
}

// setReplication applies the fetch session and follower settings.
func setReplication(n *broker.Config, settings metadata.BrokerConfig) {
	millis := func(name string) time.Duration { return time.Duration(settings.Int(name)) * time.Millisecond }
	n.Partition.Sessions.Slots = int(settings.Int("max.incremental.fetch.session.cache.slots"))
	n.Partition.MaxLag = millis("replica.lag.time.max.ms")
	// There is only one replica selector, the rack-aware one (KIP-392). An empty value turns it off.
	n.Partition.RackAware = settings.Text("replica.selector.class") != ""
	fetcher := &n.Fetcher
	fetcher.MaxWait = millis("replica.fetch.wait.max.ms")
	fetcher.MinBytes = int32(settings.Int("replica.fetch.min.bytes"))
	fetcher.MaxBytes = int32(settings.Int("replica.fetch.response.max.bytes"))
	fetcher.PartitionMaxBytes = int32(settings.Int("replica.fetch.max.bytes"))
	fetcher.MaxBackoff = max(millis("replica.fetch.backoff.ms"), time.Millisecond)
	fetcher.MinBackoff = min(fetcher.MinBackoff, fetcher.MaxBackoff)
}

// splitAdvertised splits an advertised address, which may be empty.
func splitAdvertised(flag, addr string) (host string, port int32, err error) {
	if addr == "" {
		return "", 0, nil
	}
	host, text, err := net.SplitHostPort(addr)
	if err != nil {
		return "", 0, fmt.Errorf("%s %s: %w", flag, addr, err)
	}
	n, err := strconv.ParseUint(text, 10, 16)
	if err != nil || n == 0 || host == "" {
		return "", 0, fmt.Errorf("%s %s: want a routable host:port", flag, addr)
	}
	return host, int32(n), nil
}
