package link

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
)

// ErrNoLink means that no link has a given name.
var ErrNoLink = errors.New("no such link")

func noLink(name string) error { return fmt.Errorf("%w: %q; see pawl link list", ErrNoLink, name) }

// activeBrokers returns the ids in ascending order, so the first is the Syncer.
func activeBrokers(c *kclient.Client) (nodes []int32, err error) {
	resp, err := kclient.Send[*kmsg.MetadataResponse](c, kclient.AnyNode, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}})
	if err != nil {
		return nil, err
	}
	for _, b := range resp.Brokers {
		nodes = append(nodes, b.NodeID)
	}
	if len(nodes) == 0 {
		return nil, retriablef("the cluster has no active broker")
	}
	slices.Sort(nodes)
	return nodes, nil
}

// callSyncer is Call on the Syncer.
func callSyncer(c *kclient.Client, op linkwire.Op, args, result any) error {
	nodes, err := activeBrokers(c)
	if err != nil {
		return err
	}
	return Call(c, nodes[0], op, args, nil, result)
}

// Apply makes one attempt to change a link, and waits until every reachable broker has applied the change.
func Apply(c *kclient.Client, change linkwire.Change) error {
	nodes, err := activeBrokers(c)
	if err == nil {
		_, err = Change(c, nodes[0], change)
	}
	if err == nil {
		awaitBrokers(c)
	}
	return err
}

// awaitBrokers ignores errors, since a broker applies the changes later by itself.
func awaitBrokers(c *kclient.Client) {
	nodes, _ := activeBrokers(c)
	_ = kclient.ForEach(c.Runtime, len(nodes), len(nodes), func(i int) error { return Barrier(c, nodes[i]) })
}

// Describe merges what all brokers know of a link, or of all links if name is empty. It needs one broker to respond.
func Describe(c *kclient.Client, name string) ([]Status, error) {
	nodes, err := activeBrokers(c)
	if err != nil {
		return nil, err
	}
	reports, errs := make([]nodeReport, len(nodes)), make([]error, len(nodes))
	_ = kclient.ForEach(c.Runtime, len(nodes), kclient.MaxInFlight, func(i int) error {
		errs[i] = Call(c, nodes[i], linkwire.OpStatus, name, nil, &reports[i])
		return nil
	})
	newest := slices.Index(errs, nil)
	if newest < 0 {
		return nil, errs[0]
	}
	for i, r := range reports {
		if r.Image > reports[newest].Image {
			newest = i
		}
	}
	links := reports[newest].Links
	if name != "" && len(links) == 0 {
		return nil, noLink(name)
	}
	for i, r := range reports {
		for _, other := range r.Links {
			if j := slices.IndexFunc(links, func(s Status) bool { return s.Name == other.Name }); j >= 0 && i != newest {
				links[j].merge(nodes[i], other)
			}
		}
	}
	return links, nil
}

// merge adds what another broker knows.
func (s *Status) merge(node int32, other Status) {
	s.Error = cmp.Or(s.Error, other.Error)
	s.CopiedBytes += other.CopiedBytes
	if len(s.Notes) == 0 {
		s.Notes = other.Notes
	}
	topics := map[string]TopicStatus{}
	for _, t := range other.Topics {
		topics[t.Name] = t
	}
	for _, t := range s.Topics {
		theirs := topics[t.Name]
		for i, p := range t.Partitions {
			if p.Leader == node && s.State == other.State && t.State == theirs.State && i < len(theirs.Partitions) && theirs.Partitions[i].Leader == node {
				t.Partitions[i] = theirs.Partitions[i]
			}
		}
	}
}

// describeTopics returns the status of a link with only the named topics, or with all if none is named.
func describeTopics(c *kclient.Client, name string, topics []string) (Status, error) {
	if name == "" {
		return Status{}, noLink(name)
	}
	links, err := Describe(c, name)
	if err != nil {
		return Status{}, err
	}
	s := links[0]
	for _, topic := range topics {
		if !slices.ContainsFunc(s.Topics, func(t TopicStatus) bool { return t.Name == topic }) {
			return s, fmt.Errorf("link %s does not mirror topic %q", name, topic)
		}
	}
	s.Topics = where(s.Topics, func(t TopicStatus) bool { return len(topics) == 0 || slices.Contains(topics, t.Name) })
	return s, nil
}

// Failover makes one attempt to make mirrors writable without asking the source. If no topic is named, it takes all and
// stops the link. It returns their status from just before: the source's records from each End on may be missing.
func Failover(c *kclient.Client, name string, topics []string) (Status, error) {
	s, err := PlanFailover(c, name, topics)
	if err != nil {
		return s, err
	}
	change := linkwire.Change{Action: linkwire.Failover, Name: name, Whole: len(topics) == 0}
	found, _ := c.Topics(topics...) // each topic has the error too
	for _, topic := range slices.Compact(slices.Sorted(slices.Values(topics))) {
		if err := found[topic].Err; err != nil {
			return s, fmt.Errorf("topic %s: %w", topic, err)
		}
		change.Topics = append(change.Topics, linkwire.Topic{ID: found[topic].ID})
	}
	return s, Apply(c, change)
}

// PlanFailover returns what Failover would, and changes nothing.
func PlanFailover(c *kclient.Client, name string, topics []string) (Status, error) {
	s, err := describeTopics(c, name, topics)
	if err == nil {
		s.addEnds(c)
	}
	return s, err
}

// addEnds reads the high watermarks that the engines do not know, as far as their leaders respond.
func (s Status) addEnds(c *kclient.Client) {
	var routes []kclient.Route
	var ends []*int64
	for _, t := range s.Topics {
		for i, p := range t.Partitions {
			if p.End == Unknown {
				routes = append(routes, kclient.Route{TopicPartition: kclient.TopicPartition{Topic: t.Name, Partition: p.Partition}, Leader: p.Leader})
				ends = append(ends, &t.Partitions[i].End)
			}
		}
	}
	listed, _ := c.ListOffsets(routes, queryHighWatermark)
	for i, o := range listed {
		*ends[i] = o.Offset
	}
}
