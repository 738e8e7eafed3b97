// Package link mirrors another Kafka-compatible cluster, the source, into this one, the destination. It has the engine
// that every broker runs, and the client's side of the pawl link commands. Both reach the clusters, time and
// concurrency through interfaces, so that the simulator runs the same code. DESIGN.md has the rules.
package link

import (
	"log/slog"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// Env is what a host gives the engine of one broker. When the broker stops, Sleep and all requests fail.
type Env struct {
	kclient.Runtime
	// Go runs task concurrently. The host waits for all tasks before it stops.
	Go func(task func())
	// Protect runs task, and may return its panic as an error. If it is nil, a panic stops the host.
	Protect   func(task func()) error
	Node      metadata.NodeID
	ClusterID string
	// Image returns the node's metadata, which may be stale. It is cheap.
	Image func() metadata.Image
	// Connect returns a new client of the destination that has all permissions.
	Connect func() (Conn, error)
	// Dial returns a new client of a source. secret is metadata.Link.Secret.
	Dial   func(bootstrap []string, secret []byte) (Conn, error)
	Log    *slog.Logger //pawl:allow os the engine only writes to it, and the host chooses the handler
	Tuning Tuning

	readers *readers // set by New
}

// Conn is a client that connects on demand, and that tasks may share. It has three connections to each broker: for
// Fetch, for Produce and for other requests. A broker responds in order on each.
type Conn interface {
	kclient.Transport
	// Close fails the requests in flight and all later ones.
	Close()
}

// Syncer returns the broker whose engine copies everything but records, or metadata.NoNode. Brokers with different
// images may disagree.
func Syncer(image metadata.Image) metadata.NodeID {
	for b := range image.Brokers() {
		if b.Active() && !image.DedicatedController(b.Node) {
			return b.Node
		}
	}
	return metadata.NoNode
}
