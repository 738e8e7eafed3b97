package controller

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/listeners"
)

// This file stores the client listeners that brokers report, and resolves a broker's address on the
// listener that a request came in on.

// recordListeners stores the listeners in a registration or heartbeat as a per-broker config, if they
// have changed. The record goes first in the sequence, so that the broker is never registered without
// them.
func recordListeners(s *sequence, node metadata.NodeID, tags *kmsg.Tags) {
	list, _ := wire.GetTagBytes(tags, listeners.Tag)
	if old, _ := s.image.BrokerConfig(node, listeners.ConfigKey); old != string(list) {
		record := &metadata.ConfigureBroker{Node: node, Name: listeners.ConfigKey, Value: string(list), Unset: len(list) == 0}
		s.records = slices.Insert(s.records, 0, metadata.Record(record))
	}
}

// isSetByNode reports whether only the node itself changes a per-broker config.
func isSetByNode(c metadata.Config) bool {
	return c.Name == metadata.RoleConfig || c.Name == listeners.ConfigKey || c.Name == metadata.StaleAddressConfig
}

// checkConnectionLimits rejects a change of broker configs after which the connection limits would admit no
// client. It checks the node's effective configuration before and after the records. If the
// limits were invalid already, the records are not the cause, and it accepts them.
func checkConnectionLimits(d *draft, node metadata.NodeID, records []metadata.Record) error {
	if len(records) == 0 || d.cfg.Broker.WithDynamic(d.image, node).CheckConnectionLimits() != nil {
		return nil // a value that an older release stored does not block other changes
	}
	next, _, err := metadata.Apply(d.image, d.image.Offset(), records)
	if err != nil {
		return err
	}
	return d.cfg.Broker.WithDynamic(next, node).CheckConnectionLimits()
}

// address returns a broker's address on the caller's listener.
func (v *View) address(b *metadata.Broker) (host string, port int32) {
	// This broker advertises no address of its own, so use the one at which the client reached it.
	if b.Node == v.Self && v.Host != "" {
		return v.Host, v.Port
	}
	host, port, _ = listeners.Resolve(v.Image, v.Self, v.Context.Listener, b.Node, b.Host, b.Port)
	return host, port
}

// hasListener reports whether a response may name a broker. The broker must have the listener that the client
// used. Its address must also not be marked as stale, which it is from the time that the controller starts at
// a new address until the broker contacts it: the cluster may be a copy, and the address may lead to the
// original. The mark does not matter for a fenced broker, to which clients do not connect.
func (v *View) hasListener(node metadata.NodeID) bool {
	if b, ok := v.Image.Broker(node); ok && !b.Fenced && v.Image.StaleAddress(b) {
		return false
	}
	_, _, ok := listeners.Resolve(v.Image, v.Self, v.Context.Listener, node, "", 0)
	return ok
}
