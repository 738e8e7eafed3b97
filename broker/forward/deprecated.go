package forward

import (
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file keeps the released names of declarations that have been renamed.

// Deprecated: Use Result.
type Answer = Result

// Deprecated: Use Token.
type Asker = Token

// Deprecated: Use HandleResponse.
func (t *Table) Answer(seq uint64, resp any, err error, now clock.Instant, out *Out) {
	t.HandleResponse(seq, resp, err, now, out)
}

// Deprecated: Use SetApplied.
func (t *Table) Applied(applied metadata.Offset, out *Out) { t.SetApplied(applied, out) }

// Deprecated: Use SendInternal.
func (t *Table) Ask(req kmsg.Request, token Token, now clock.Instant, out *Out) {
	t.SendInternal(req, token, now, out)
}

// Deprecated: Use SetController.
func (t *Table) Leader(node metadata.NodeID, out *Out) { t.SetController(node, out) }

// Deprecated: Use Forward.
func (t *Table) Request(r *wire.Request, token Token, now clock.Instant, out *Out) {
	t.Forward(r, token, now, out)
}
