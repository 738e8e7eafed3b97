package controller

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/protocol/listeners"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// recordListeners stores a broker's changed listeners, in the same way as recordRole.
func recordListeners(s *sequence, node metadata.NodeID, tags *kmsg.Tags) {
	list, _ := wire.GetTagBytes(tags, listeners.Tag)
	if old, _ := s.image.BrokerConfig(node, listeners.Config); old != string(list) {
		record := &metadata.ConfigureBroker{Node: node, Name: listeners.Config, Value: string(list), Unset: len(list) == 0}
		s.records = slices.Insert(s.records, 0, metadata.Record(record))
	}
}

// setByNode reports whether only the node itself changes a per-broker config.
func setByNode(c metadata.Config) bool {
	return c.Name == metadata.RoleConfig || c.Name == listeners.Config || c.Name == metadata.StaleAddressConfig
}

// checkConnectionLimits rejects config records after which no client could connect.
func checkConnectionLimits(d *draft, node metadata.NodeID, records []metadata.Record) error {
	if len(records) == 0 || d.cfg.Broker.On(d.image, node).CheckConnectionLimits() != nil {
		return nil // a value that an older release stored does not block other changes
	}
	next, _, err := metadata.Apply(d.image, d.image.Offset(), records)
	if err != nil {
		return err
	}
	return d.cfg.Broker.On(next, node).CheckConnectionLimits()
}

// address returns a broker's address on the caller's listener.
func (v *View) address(b *metadata.Broker) (host string, port int32) {
	if b.Node == v.Self && v.Host != "" {
		return v.Host, v.Port
	}
	host, port, _ = listeners.Resolve(v.Image, v.Self, v.Context.Listener, b.Node, b.Host, b.Port)
	return host, port
}

// hasListener reports whether clients may be told about a broker: it must have the
// caller's listener. A broker with a stale address is hidden until it is fenced, after
// which clients no longer connect to it.
func (v *View) hasListener(node metadata.NodeID) bool {
	if b, ok := v.Image.Broker(node); ok && !b.Fenced && v.Image.StaleAddress(b) {
		return false
	}
	_, _, ok := listeners.Resolve(v.Image, v.Self, v.Context.Listener, node, "", 0)
	return ok
}
