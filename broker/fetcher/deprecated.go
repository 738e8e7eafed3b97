package fetcher

import (
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// This file keeps the released names of declarations that have been renamed.

// Deprecated: Use HandleResponse.
func (f *Fetcher) Answer(from metadata.NodeID, seq uint64, resp *wire.Fetched, err error, now clock.Instant, out *Out) {
	f.HandleResponse(from, seq, resp, err, now, out)
}

// Deprecated: Use SetBrokerEpoch.
func (f *Fetcher) Register(epoch metadata.BrokerEpoch) { f.SetBrokerEpoch(epoch) }
