package link

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// Proposal is a new link, or new options for an existing one.
type Proposal struct {
	Name   string
	Spec   Spec
	Update bool
	// Replaces is the Status.SpecVersion from which an update has derived Spec, or 0.
	Replaces uint32 `json:"-"`
	// Secret is metadata.Link.Secret. An update without one keeps the old, but cannot change Spec.Bootstrap.
	Secret []byte `json:"-"`
}

// Plan is what a link would copy, and what it would not.
type Plan struct {
	SourceCluster string         `json:"source_cluster"`
	Topics        []PlannedTopic `json:"topics"`
	Groups        int            `json:"groups"`
	ACLs          int            `json:"acls"`
	Quotas        int            `json:"quotas"`
	Schemas       int            `json:"schemas"`
	Notes         []Note         `json:"notes,omitempty"`
}

// PlannedTopic is a mirror in a Plan.
type PlannedTopic struct {
	Name        string `json:"name"`
	Partitions  int    `json:"partitions"`
	Replication int16  `json:"replication"`
}

// Check has a broker examine the source with a proposal's credentials, and changes nothing. If a note prevents a new
// link, it returns the plan together with an error.
func Check(c *kclient.Client, p Proposal) (*Plan, error) {
	nodes, err := activeBrokers(c)
	plan := &Plan{}
	if err == nil {
		err = Call(c, nodes[0], linkwire.OpCheck, p, p.Secret, plan)
	}
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(plan.Notes, func(n Note) bool { return n.Blocking }); i >= 0 && !p.Update {
		return plan, errors.New(plan.Notes[i].String())
	}
	return plan, nil
}

// Create makes one attempt to check a proposal and to apply it.
func Create(c *kclient.Client, p Proposal) (*Plan, error) {
	plan, err := Check(c, p)
	if err != nil {
		return plan, err
	}
	change := linkwire.Change{Action: linkwire.Create, Name: p.Name, SourceCluster: plan.SourceCluster, Spec: p.Spec.Encode(), Secret: p.Secret}
	if p.Update {
		change.Action, change.Replaces = linkwire.Update, p.Replaces
	}
	return plan, Apply(c, change)
}

func (e *Engine) check(p Proposal, secret []byte) (*Plan, error) {
	proposed, err := proposedLink(e.env.Image(), p, secret)
	if err != nil {
		return nil, err
	}
	// The round checks this only for new mirrors. An unchanged value passes, so that a lost broker prevents no update.
	if brokers := e.env.Image().PlacementNodes(0); int(p.Spec.Replication) > brokers && p.Spec.Replication != e.replicationOf(p.Name) {
		return nil, kclient.BrokerError(kerr.InvalidReplicationFactor.Code, new(fmt.Sprintf("--replication %d: want at most %d, the number of brokers", p.Spec.Replication, brokers)))
	}
	s := session{env: e.env, link: proposed}
	defer s.close()
	if err := s.open(); err != nil {
		return nil, err
	}
	round := newSyncer(e.env, proposed, s.spec, &syncMemory{failures: int(e.env.Wall() % 1000)}, s.source, s.dest) // a retry may turn to another broker
	round.mode = dryRun
	_, err = round.round()
	return &round.plan, err
}

// replicationOf returns a link's Spec.Replication, or 0 if there is no such link.
func (e *Engine) replicationOf(name string) int16 {
	l, ok := e.env.Image().Link(name)
	if !ok {
		return 0
	}
	spec, _ := ParseSpec(l.Spec) // the runner reports the error
	return spec.Replication
}

func proposedLink(image metadata.Image, p Proposal, secret []byte) (*metadata.Link, error) {
	existing, exists := image.Link(p.Name)
	switch {
	case exists && !p.Update:
		return nil, kclient.BrokerError(kerr.DuplicateResource.Code, new("link "+p.Name+" already exists; pawl link update changes it"))
	case !p.Update:
		return &metadata.Link{Name: p.Name, Spec: p.Spec.Encode(), Secret: secret}, nil
	case !exists:
		return nil, noLink(p.Name)
	}
	return linkwire.Updated(*existing, p.Spec.Encode(), secret)
}
