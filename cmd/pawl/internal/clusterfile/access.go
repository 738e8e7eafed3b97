package clusterfile

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/impact"
)

// planAccess says whose access to the cluster and its topics the changes of ACLs alter. That depends on the authorizer's
// settings, which only pawl reveals.
func (p *plan) planAccess(after []acl) error {
	if !p.have.isPawl() {
		return nil
	}
	change := impact.AccessChange{Settings: map[string]string{}, Before: toMetadata(keys(p.have.acls)), After: toMetadata(after)}
	for name, entry := range p.have.brokers[0] {
		if entry.Value != nil {
			change.Settings[name] = *entry.Value
		}
	}
	topics, err := p.cluster.ListResources(kmsg.ConfigResourceTypeTopic)
	if err != nil {
		return err
	}
	for _, t := range p.listTrash().Topics { // an undelete brings it back under this name
		topics = append(topics, t.Topic)
	}
	slices.Sort(topics)
	resources := []impact.Resource{impact.Cluster}
	for _, name := range slices.Compact(topics) {
		resources = append(resources, impact.Resource{Type: kmsg.ACLResourceTypeTopic, Name: name})
	}
	p.access, err = change.Effects(resources)
	return err
}

func toMetadata(acls []acl) (converted []metadata.ACL) {
	for _, a := range acls {
		converted = append(converted, metadata.ACL{
			ResourcePattern: metadata.ResourcePattern{Resource: a.kind, Pattern: a.pattern, Name: a.name},
			Principal:       a.principal, Host: a.host, Operation: a.operation, Permission: a.permission,
		})
	}
	return converted
}
