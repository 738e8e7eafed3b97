package fault

// This file has the faults that reset or refuse TCP connections to the target machine, f.target. A fault calls
// f.count to record that it had an effect, unless the network counts that effect itself.

import (
	"time"

	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/simnet"
)

// drawConnection draws one of the connections to a port of the target. ClientPort includes the SASL listener.
func drawConnection(f *occurrence, port simnet.Port) (simnet.ConnID, bool) {
	open := f.cluster.Net.Open(f.target.Host(), port)
	if port == simnet.ClientPort {
		open = append(open, f.cluster.Net.Open(f.target.Host(), simnet.SASLPort)...)
	}
	if len(open) == 0 {
		return 0, false
	}
	return open[f.rng.IntN(len(open))], true
}

// resetClientConnection resets a random client connection. The network counts that.
func resetClientConnection(f *occurrence) {
	if conn, ok := drawConnection(f, simnet.ClientPort); ok {
		f.cluster.Net.Reset(conn)
	}
}

func resetPeerConnection(f *occurrence) {
	if conn, ok := drawConnection(f, simnet.PeerPort); ok {
		f.count()
		f.cluster.Net.Reset(conn)
	}
}

func resetAllConnections(f *occurrence) {
	f.count()
	f.cluster.Net.ResetAll(f.target.Host())
}

// loseResponse makes a random client connection drop its next response and then reset, so that the client
// cannot know whether its request took effect. The network counts that.
func loseResponse(f *occurrence) {
	if conn, ok := drawConnection(f, simnet.ClientPort); ok {
		f.cluster.Net.LoseNextResponse(conn)
	}
}

// refuseConnections makes the target refuse new connections for a while.
func refuseConnections(f *occurrence) {
	f.count()
	f.cluster.Net.Refuse(f.target.Host())
	end := f.until(kernel.Skewed(f.rng, 100*time.Millisecond, 5*time.Second))
	f.undoAt(end, func() { f.cluster.Net.Accept(f.target.Host()) })
}
