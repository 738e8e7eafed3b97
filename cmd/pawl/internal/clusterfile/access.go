package clusterfile

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/metadata/impact"
)

// planAccess says whose access the changes of ACLs alter, to the cluster, its topics and what else ACLs name. That depends on
// the authorizer's settings, which only pawl reveals.
func (p *plan) planAccess(after []acl) error {
	if !p.have.isPawl() {
		return nil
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
	change, named := p.accessChange(after), map[impact.Resource]bool{}
	for _, a := range slices.Concat(change.Before, change.After) {
		r := impact.Resource{Type: a.Resource, Name: a.Name}
		if a.Pattern == kmsg.ACLResourcePatternTypePrefixed {
			r.Name += "*" // stands for all names with the prefix
		}
		if !named[r] && r.Type != kmsg.ACLResourceTypeTopic && r.Type != kmsg.ACLResourceTypeCluster {
			resources, named[r] = append(resources, r), true
		}
	}
	p.access, err = change.Effects(resources)
	return err
}

// warnOfOpenTopics names the new topics that every principal can use. A file without a list of ACLs says nothing about
// access, and gets no warning.
func (p *plan) warnOfOpenTopics(after []acl) error {
	if !p.have.isPawl() || p.want.acls == nil {
		return nil
	}
	var created []impact.Resource
	for _, name := range keys(p.want.topics) {
		if !has(p.have.topics, name) {
			created = append(created, impact.Resource{Type: kmsg.ACLResourceTypeTopic, Name: name})
		}
	}
	warnings, err := p.accessChange(after).OpenWarnings(created)
	p.warnings = append(p.warnings, warnings...)
	return err
}

func (p *plan) accessChange(after []acl) impact.AccessChange {
	change := impact.AccessChange{Settings: map[string]string{}, Before: toMetadata(keys(p.have.acls)), After: toMetadata(after)}
	for name, entry := range p.have.brokers[0] {
		if entry.Value != nil {
			change.Settings[name] = *entry.Value
		}
	}
	return change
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
