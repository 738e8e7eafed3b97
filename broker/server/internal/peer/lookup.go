package peer

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/pawlbroker/pawl/broker/wire"
)

const (
	// lookupTimeout lets the resolver get past two dead name servers, at its usual 5 s each.
	lookupTimeout = 20 * time.Second
	// queryInterval is how often a lookup repeats its query while it has no answer. With lookupTimeout it bounds the
	// queries in flight.
	queryInterval = time.Second
	// lookupGrace is how long a lookup may delay the dials to a peer that has addresses from an earlier one.
	lookupGrace = 100 * time.Millisecond
)

// peerDialer opens the connections of all links to one peer. Its lookups run in the background and outlast the dials
// that start them, so a reconnect does not wait for a name server, and a slow one still delivers a new address.
type peerDialer struct {
	client *Client
	peer   wire.Peer
	ctx    context.Context // of the lookups; ends when the peer is removed

	mu         sync.Mutex
	lookupDone chan struct{} // nil unless a lookup is running
	lookupErr  error         // of the last lookup
	addresses  []string      // from the last answer of a name server
	working    string        // the address of the last successful dial
}

// dial tries each of the peer's addresses, and returns the first error if all fail.
func (d *peerDialer) dial(ctx context.Context) (net.Conn, error) {
	addresses, firstErr := d.resolve(ctx)
	for _, address := range addresses {
		conn, err := d.client.dial(ctx, "tcp", net.JoinHostPort(address, strconv.Itoa(int(d.peer.Port))))
		if err == nil {
			d.mu.Lock()
			d.working = address
			d.mu.Unlock()
			return conn, nil
		}
		firstErr = cmp.Or(firstErr, err)
	}
	return nil, firstErr
}

// resolve returns either the peer's addresses, beginning with the last that worked, or an error.
func (d *peerDialer) resolve(ctx context.Context) ([]string, error) {
	if _, err := netip.ParseAddr(d.peer.Host); err == nil || d.peer.Host == "" || d.client.lookup == nil {
		return []string{d.peer.Host}, nil
	}
	d.mu.Lock()
	if d.lookupDone == nil {
		d.lookupDone = make(chan struct{})
		d.client.workers.Go(d.lookUp)
	}
	done := d.lookupDone
	var grace <-chan time.Time
	if len(d.addresses) > 0 {
		grace = time.After(lookupGrace)
	}
	d.mu.Unlock()
	select {
	case <-done:
	case <-grace:
	case <-ctx.Done():
		return nil, ctx.Err()
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.addresses) == 0 {
		return nil, cmp.Or(d.lookupErr, errors.New("the host has no address"))
	}
	addresses := slices.Clone(d.addresses)
	if i := slices.Index(addresses, d.working); i > 0 {
		addresses[0], addresses[i] = addresses[i], addresses[0]
	}
	return addresses, nil
}

func (d *peerDialer) lookUp() {
	result := d.queryUntilAnswered()
	d.mu.Lock()
	defer d.mu.Unlock()
	if result.isAnswer() {
		d.addresses = result.addresses
	}
	close(d.lookupDone)
	d.lookupDone, d.lookupErr = nil, result.err
}

type queryResult struct {
	addresses []string
	err       error
}

// isAnswer is also true for a name that was deleted, whose addresses may belong to another machine by now.
func (r queryResult) isAnswer() bool {
	dnsErr, ok := errors.AsType[*net.DNSError](r.err)
	return r.err == nil || ok && dnsErr.IsNotFound
}

// queryUntilAnswered returns the earliest answer, or the failure of the first query. A container engine's name server may
// never answer a query from the moment when the peer's container is replaced, although it answers the next at once.
func (d *peerDialer) queryUntilAnswered() queryResult {
	ctx, cancel := context.WithTimeout(d.ctx, lookupTimeout)
	defer cancel()
	earliest := make(chan queryResult, 1)
	for isFirst := true; ; isFirst = false {
		d.client.workers.Go(func() {
			var result queryResult
			result.addresses, result.err = d.client.lookup(ctx, d.peer.Host)
			if isFirst || result.isAnswer() {
				select {
				case earliest <- result:
				default:
				}
			}
		})
		select {
		case result := <-earliest:
			return result
		case <-time.After(queryInterval):
		}
	}
}
