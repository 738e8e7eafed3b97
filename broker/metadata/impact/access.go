package impact

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/access/authorizer"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// Resource is something that ACLs protect.
type Resource struct {
	Type kmsg.ACLResourceType
	Name string
}

// Cluster is the cluster as a resource.
var Cluster = Resource{authorizer.Cluster, authorizer.ClusterName}

func (r Resource) String() string {
	if r == Cluster {
		return "the cluster"
	}
	return strings.ToLower(r.Type.String()) + " " + r.Name
}

// Matching returns the part of sorted names to which a pattern applies.
func Matching(p metadata.ResourcePattern, sorted []string) []string {
	isPrefix := p.Pattern == kmsg.ACLResourcePatternTypePrefixed
	if !isPrefix && p.Name == "*" {
		return sorted
	}
	from, _ := slices.BinarySearch(sorted, p.Name)
	to := from
	for to < len(sorted) && (sorted[to] == p.Name || isPrefix && strings.HasPrefix(sorted[to], p.Name)) {
		to++
	}
	return sorted[from:to]
}

// AccessChange is a change of a cluster's ACLs and users, or of the names of its resources.
type AccessChange struct {
	// Settings has a broker's settings by name. Only those of the authorizer matter.
	Settings map[string]string
	// Before and After are all ACLs.
	Before, After []metadata.ACL
	// AddedUsers and RemovedUsers are the names of those who can log in only after, or only before, the change.
	AddedUsers, RemovedUsers []string
	// FormerNames has the name that a resource had before the change, if that was another.
	FormerNames map[Resource]string
	// Principals get effects of their own even if no ACL names them.
	Principals []string
}

// AccessEffect says that a principal gains or loses operations on resources.
type AccessEffect struct {
	// Principal is such as "User:alice". "User:*" stands for all that the resources' ACLs do not name.
	Principal string `json:"principal"`
	// Host is an address or range. "*" stands for all that the ACLs do not name.
	Host       string   `json:"host"`
	Gains      bool     `json:"gains"`
	Operations []string `json:"operations"`
	Resources  []string `json:"resources"`
}

func (e AccessEffect) String() string {
	subject, verb := e.Principal, "loses"
	if subject == anyPrincipal {
		subject = "every other principal"
	}
	if e.Host != anyHost {
		subject += " from " + e.Host
	}
	if e.Gains {
		verb = "gains"
	}
	resources := examples(e.Resources, 2*maxExamples)
	return fmt.Sprintf("%s %s %s on %s", subject, verb, strings.Join(e.Operations, ", "), resources)
}

const anyPrincipal, anyHost = "User:*", "*"

// Effects returns who gains or loses access to the resources, sorted by principal. It fails on an invalid ACL or setting.
func (c AccessChange) Effects(resources []Resource) ([]AccessEffect, error) {
	var static []metadata.Config
	for _, name := range []string{"allow.everyone.if.no.acl.found", "authorizer.class.name", "super.users"} {
		if value := c.Settings[name]; value != "" {
			static = append(static, metadata.Config{Name: name, Value: value})
		}
	}
	config, err := metadata.NewBrokerConfig(static)
	if err != nil {
		return nil, err
	}
	before, err := newAccessState(config, c.Before, c.AddedUsers)
	if err != nil {
		return nil, err
	}
	after, err := newAccessState(config, c.After, c.RemovedUsers)
	if err != nil {
		return nil, err
	}
	effects := map[string]AccessEffect{} // by their text without resources
	add := func(e AccessEffect, operations int32, r Resource) {
		for op := range kmsg.ACLOperation(31) {
			if operations&(1<<op) != 0 {
				e.Operations = append(e.Operations, op.String())
			}
		}
		if key := e.String(); operations != 0 {
			e.Resources = append(effects[key].Resources, r.String())
			effects[key] = e
		}
	}
	for _, r := range resources {
		hosts := map[string][]string{anyPrincipal: nil} // by principal
		for _, principal := range c.Principals {
			hosts[principal] = nil
		}
		former := Resource{r.Type, cmp.Or(c.FormerNames[r], r.Name)}
		before.addClients(hosts, former)
		after.addClients(hosts, r)
		for principal, own := range hosts { //pawl:unordered each has its own effects, which are sorted below
			for _, host := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(own, hosts[anyPrincipal], []string{anyHost})))) {
				had, has := before.operations(principal, host, former), after.operations(principal, host, r)
				add(AccessEffect{Principal: principal, Host: host, Gains: true}, has&^had, r)
				add(AccessEffect{Principal: principal, Host: host}, had&^has, r)
			}
		}
	}
	var sorted []AccessEffect
	for _, key := range slices.Sorted(maps.Keys(effects)) {
		sorted = append(sorted, effects[key])
	}
	return sorted, nil
}

// OpenWarnings names those of the new resources that every principal can use, because no ACL of After applies to them.
// The cluster that they come from may have denied all access for the same reason.
func (c AccessChange) OpenWarnings(created []Resource) ([]string, error) {
	if c.Settings["authorizer.class.name"] == "" || !strings.EqualFold(c.Settings["allow.everyone.if.no.acl.found"], "true") {
		return nil, nil
	}
	after, err := newAccessState(metadata.BrokerConfig{}, c.After, nil)
	if err != nil {
		return nil, err
	}
	var open []string
	for _, r := range created {
		if len(after.acls.Patterns(r.Type, r.Name)) == 0 {
			open = append(open, r.String())
		}
	}
	if len(open) == 0 {
		return nil, nil
	}
	return []string{"every principal can use " + strings.Join(open, ", ") +
		", to which no ACL applies, because this cluster has allow.everyone.if.no.acl.found=true; pawl acl create restricts that"}, nil
}

// accessState is one side of an AccessChange.
type accessState struct {
	authorizer authorizer.Authorizer
	acls       metadata.ACLSet
	byPattern  map[metadata.ResourcePattern][]metadata.ACL
	absent     map[string]bool // the principals that can log in only on the other side
}

func newAccessState(config metadata.BrokerConfig, acls []metadata.ACL, absentUsers []string) (accessState, error) {
	s := accessState{authorizer: authorizer.New(config), byPattern: map[metadata.ResourcePattern][]metadata.ACL{}, absent: map[string]bool{}}
	var records []metadata.Record
	for _, a := range acls {
		records = append(records, &metadata.ACLChange{ACL: a})
		s.byPattern[a.ResourcePattern] = append(s.byPattern[a.ResourcePattern], a)
	}
	for _, name := range absentUsers {
		s.absent["User:"+name] = true
	}
	image, _, err := metadata.Apply(metadata.Image{}, 1, records)
	s.acls = image.ACLs()
	return s, err
}

// addClients adds the principals whose access to r may differ from that of all others, with the hosts in their ACLs.
func (s accessState) addClients(hosts map[string][]string, r Resource) {
	for principal := range s.absent { //pawl:unordered each by itself
		hosts[principal] = append(hosts[principal], anyHost)
	}
	for _, pattern := range s.acls.Patterns(r.Type, r.Name) {
		for _, a := range s.byPattern[pattern] {
			hosts[a.Principal] = append(hosts[a.Principal], a.Host)
		}
	}
}

// operations returns a bit for each operation that a client may perform.
func (s accessState) operations(principal, host string, r Resource) int32 {
	if s.absent[principal] {
		return 0
	}
	client := wire.RequestContext{Principal: wire.Principal(principal), ClientHost: host}
	return s.authorizer.AccessFor(s.acls, client).AuthorizedOperations(r.Type, r.Name)
}
