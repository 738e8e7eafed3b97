package peer

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// duplicateNode tracks another process that uses this node's id.
type duplicateNode struct {
	mu       sync.Mutex
	address  string          // of the other process; empty if there is none
	reporter metadata.NodeID // the peer that reported it
	loggedAt time.Time       // when it was last logged
}

// watchDuplicate checks whether the peer at the other end of l has reported, in its handshake, another process with
// this node's id. The first report is not logged, because it is usually about this node's previous process, which the
// peer forgets within Config.DuplicateBackoff. So watchDuplicate repeats the handshake on a new connection at that interval,
// until the reports end. The caller must call stop when the connection ends.
func (l *link) watchDuplicate(ctx context.Context) (stop func()) {
	address := l.state.Duplicate()
	if address == "" {
		l.client.duplicate.set(l, "")
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for address != "" && ctx.Err() == nil {
			sleep(ctx, l.client.cfg.DuplicateBackoff)
			probe := newLink(l.client, l.peer, l.kind, l.dialer)
			_ = probe.connect(ctx, func() { // a failed probe is repeated
				address = probe.state.Duplicate()
				l.client.duplicate.set(l, address)
				probe.conn.Close()
			})
		}
	})
	return func() {
		cancel()
		watcher.Wait()
	}
}

// set records the duplicate's address that the peer of l reported. An empty address clears the record only if
// the same peer made it. A duplicate is logged at most once per logRepeatInterval.
func (d *duplicateNode) set(l *link, address string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if address != "" || d.reporter == l.peer.ID {
		d.address = address
		d.reporter = l.peer.ID
	}
	if address == "" || time.Since(d.loggedAt) < logRepeatInterval {
		return
	}
	d.loggedAt = time.Now()
	l.client.log.Error("duplicate node id: stop the other process, or give this one a unique --node-id",
		slog.Int("node", int(l.client.self.Node)), slog.String("held_by", address), slog.Int("peer", int(l.peer.ID)), slog.String("err", "DUPLICATE_BROKER_REGISTRATION"))
}

// DuplicateAddress returns the address of another process that uses this node's id, as last
// reported by a peer, or "".
func (c *Client) DuplicateAddress() string {
	c.duplicate.mu.Lock()
	defer c.duplicate.mu.Unlock()
	return c.duplicate.address
}
