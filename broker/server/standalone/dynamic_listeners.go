package standalone

// This file checks the changes of this node's listeners before the core sees them, since the core reads no certificates.

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/access/authorizer"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/security"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/listeners"
)

// listenerSettings implements security.Options.Dynamic.
func (b *Broker) listenerSettings() security.Properties {
	props := security.Properties{}
	if b.links == nil { // the node has not started
		return props
	}
	image := b.links.image.Load()
	for _, c := range slices.Concat(image.BrokerConfigs(metadata.EveryBroker), image.BrokerConfigs(b.node.self)) {
		if metadata.ListenerConfig(c.Name) != nil {
			props[c.Name] = c.Value
		}
	}
	return props
}

// deliver passes a connection's events to the node. It runs on that connection's goroutine.
func (b *Broker) deliver(events ...broker.Event) {
	for _, e := range events {
		if r, ok := e.(broker.Request); ok && r.Peer == wire.NoPeer {
			switch req := r.Body.(type) {
			case *kmsg.AlterConfigsRequest:
				b.checkAlterConfigs(r.Context(), req)
			case *kmsg.IncrementalAlterConfigsRequest:
				b.checkIncrementalAlterConfigs(r.Context(), req)
			}
		}
	}
	b.host.Deliver(events...)
}

func (b *Broker) checkAlterConfigs(client wire.RequestContext, req *kmsg.AlterConfigsRequest) {
	check := listenerCheck{broker: b, client: client, replacesAll: true}
	for i := range req.Resources {
		r := &req.Resources[i]
		for _, c := range r.Configs {
			check.add(c.Name, c.Value)
		}
		if err := check.finish(r.ResourceType, r.ResourceName); err != nil {
			r.Configs = append(r.Configs, kmsg.AlterConfigsRequestResourceConfig{Name: metadata.ListenerErrorConfig, Value: new(err.Error())})
		}
	}
}

func (b *Broker) checkIncrementalAlterConfigs(client wire.RequestContext, req *kmsg.IncrementalAlterConfigsRequest) {
	check := listenerCheck{broker: b, client: client}
	for i := range req.Resources {
		r := &req.Resources[i]
		for _, c := range r.Configs {
			if c.Op != kmsg.IncrementalAlterConfigOpSet {
				c.Value = nil
			}
			check.add(c.Name, c.Value)
		}
		if err := check.finish(r.ResourceType, r.ResourceName); err != nil {
			r.Configs = append(r.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: metadata.ListenerErrorConfig, Value: new(err.Error())})
		}
	}
}

// listenerCheck checks the resources of one request in turn.
type listenerCheck struct {
	broker      *Broker
	client      wire.RequestContext
	replacesAll bool

	set        []metadata.Config // by the current resource
	deleted    []string
	hasChecked bool // a resource of this node, so that one request loads each store at most once
}

// add takes one change of the current resource. A nil value deletes the setting.
func (c *listenerCheck) add(name string, value *string) {
	switch {
	case metadata.ListenerConfig(name) == nil:
	case value == nil:
		c.deleted = append(c.deleted, name)
	default:
		c.set = append(c.set, metadata.Config{Name: name, Value: *value})
	}
}

// finish ends the current resource, and returns the reason to reject it.
func (c *listenerCheck) finish(kind kmsg.ConfigResourceType, name string) error {
	defer func() { c.set, c.deleted = nil, nil }()
	node, err := strconv.Atoi(name)
	isSelf := node == int(c.broker.node.self)
	switch {
	case kind != kmsg.ConfigResourceTypeBroker:
		return nil
	case err != nil:
		return c.checkClusterWide()
	case !isSelf && c.set != nil:
		return fmt.Errorf("only broker %d can check the settings of its listeners; send the request to it", node)
	case !isSelf || len(c.set)+len(c.deleted) == 0:
		return nil
	case c.hasChecked:
		return errors.New("the broker occurs more than once in the request")
	}
	c.hasChecked = true
	return c.checkOwn()
}

// checkClusterWide rejects a listener that neither this node nor any broker's registration has.
func (c *listenerCheck) checkClusterWide() error {
	image := *c.broker.links.image.Load()
	for _, config := range c.set {
		name := strings.ToUpper(strings.Split(config.Name, ".")[2])
		exists := c.broker.ListenerAddr(name) != ""
		for other := range image.Brokers() {
			_, port, ok := listeners.Resolve(image, other.Node, name, other.Node, "", 0)
			exists = exists || (ok && port != 0)
		}
		if !exists {
			return fmt.Errorf("no broker is known to have the listener %.200s", name)
		}
	}
	return nil
}

func (c *listenerCheck) checkOwn() error {
	b := c.broker
	select {
	case <-b.Ready(): // it has the ACLs and the present settings
	default:
		return errors.New("the broker is starting, and cannot check the settings of its listeners yet")
	}
	// The core denies such a client too, but only after the files would have been read.
	acls := authorizer.New(b.identity.Config)
	if acls.Enabled() && !acls.AccessFor(b.links.image.Load().ACLs(), c.client).AllowsCluster(kmsg.ACLOperationAlterConfigs) {
		return errors.New("the client may not alter the cluster's settings")
	}
	next, changed := b.listenerSettings(), c.deleted
	maps.DeleteFunc(next, func(key, _ string) bool { return c.replacesAll || slices.Contains(c.deleted, key) })
	for _, config := range c.set {
		if err := metadata.ValidateDynamic(b.node.self, config); err != nil {
			return err
		}
		next[config.Name] = config.Value
		changed = append(changed, config.Name)
	}
	return b.security.CheckDynamic(next, changed)
}
