package migration

import (
	"cmp"
	"context" //pawl:allow sync the registry client needs one, which is never cancelled
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/checker/links"
	"github.com/pawlbroker/pawl/sim/internal/driver"
)

// state reads what a link copies of some topics or, if none is named, of the whole site. On the destination it also
// checks the records up to each end offset.
func (c client) state(topics []string) (state links.State) {
	c.migration.retry(checkOperations, func() error {
		state = links.State{}
		if len(topics) > 0 {
			return c.readTopics(state, topics)
		}
		c.readAccess(state)
		return cmp.Or(c.readTopics(state, allTopics), c.readSchemas(state))
	})
	return state
}

func (c client) readTopics(state links.State, topics []string) error {
	m := c.migration
	for t := range c.image().Topics() {
		if !slices.Contains(topics, t.Name) {
			continue
		}
		state["the partition count of "+t.Name] = int64(t.Partitions)
		for _, setting := range t.Configs {
			if setting.Name == changingSetting || setting.Name == "segment.bytes" {
				state[setting.Name+" of "+t.Name], _ = strconv.ParseInt(setting.Value, 10, 64)
			}
		}
	}
	for _, p := range c.partitions(topics...) {
		id := c.partition(p).Topic
		end, err := c.offset(p, kclient.Latest)
		if err != nil || c.partition(p).Topic != id {
			return cmp.Or[error](err, kerr.UnknownTopicID)
		}
		if c.site == m.dest {
			mirror := m.watcher.mirror(p)
			m.report(mirror.Verify(end))
			end = mirror.CopiedEnd(end)
		}
		state["the end of "+p.String()] = int64(end)
	}
	if !slices.Contains(c.partitions(topics...), consumed) {
		return nil
	}
	return c.readGroups(state)
}

func (c client) readGroups(state links.State) error {
	committed, err := c.committed(consumerGroup, consumed)
	state["the offset of "+consumerGroup] = max(committed.Offset, 0)
	if err != nil || !c.migration.load.hasShareGroup {
		return err
	}
	node, err := c.FindCoordinator(kclient.AnyNode, shareGroup)
	if err != nil {
		return err
	}
	groups, err := c.ShareOffsets(node, shareGroup)
	if err != nil {
		return err
	}
	start, _ := groups[0].Lookup(consumed.Topic, consumed.Index)
	state["the start offset of "+shareGroup] = max(start, 0)
	return driver.Ignore(groups[0].FirstErr(), kerr.GroupIDNotFound)
}

func (c client) readAccess(state links.State) {
	for acl := range c.image().ACLs().All() {
		for t := range c.image().Topics() { // a link narrows a wildcard to its mirrors
			if onTopic := *acl; acl.Resource == kmsg.ACLResourceTypeTopic && !metadata.IsInternal(t.Name) && (acl.Name == "*" || acl.Name == t.Name) {
				onTopic.Name = t.Name
				state[fmt.Sprint("the ACL ", onTopic)] = 1
			}
		}
	}
	for quota := range c.image().Quotas().All() {
		state[fmt.Sprint("the quota ", *quota)] = 1
	}
}

func (c client) readSchemas(state links.State) error {
	if !c.migration.load.hasSchemas {
		return nil
	}
	snapshot, err := c.registry().Dump(context.Background())
	for _, s := range snapshot.Schemas {
		state["the id of "+s.Text] = int64(s.ID)
	}
	for _, v := range snapshot.Versions {
		state["the id in subject "+v.Subject] = int64(v.ID)
	}
	return err
}
