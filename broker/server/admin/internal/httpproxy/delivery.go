package httpproxy

import (
	"sync"

	"github.com/pawlbroker/pawl/broker/server/admin/internal/receipt"
)

// maxResets is how many responses in a row are sent again because the client has reset their connections. Some clients
// and load balancers end every connection that way, and must still advance.
const maxResets = 3

// delivery is an instance's last response with records, until something needs the positions after it.
type delivery struct {
	mu      sync.Mutex // rebalances settle it in the background
	receipt *receipt.Receipt
	cursors map[*position]*cursor // nil once it is settled
	resets  int                   // in a row
}

// deliver records that a response has been written, which moves the positions to cursors if it arrives.
func (c *consumer) deliver(r *request, cursors map[*position]*cursor, hasRecords bool) {
	d := &c.delivery
	d.mu.Lock()
	defer d.mu.Unlock()
	if hasRecords {
		d.receipt, d.cursors = receipt.For(r.http), cursors
	} else {
		c.moveAll(cursors)
	}
}

// settleDelivery moves the positions past the last response, unless its connection shows that the client lacks it.
func (c *consumer) settleDelivery() {
	d := &c.delivery
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.cursors == nil {
		return
	}
	switch d.receipt.Settle(c.ctx) {
	case receipt.Received:
		d.resets = 0
		c.moveAll(d.cursors)
	case receipt.Reset:
		if d.resets++; d.resets > maxResets {
			c.moveAll(d.cursors)
		}
	case receipt.Unacknowledged:
	}
	d.receipt, d.cursors = nil, nil
}

func (c *consumer) moveAll(cursors map[*position]*cursor) {
	for position, cursor := range cursors {
		c.move(position, cursor.topicID, cursor.offset)
	}
}
