package pawltest

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/cmd/pawl/pawltest/internal/relay"
)

// fault is one kind of fault that InjectFaults can select.
type fault struct {
	// inject applies the fault to the target that the random number pick selects, calls hold to wait until the
	// fault is due to end, and undoes it.
	// It returns what it did, or "" if it found no target.
	inject        func(c *Cluster, pick uint64, hold func()) (effect string)
	needsInstance bool
	needsPeers    bool
}

var faults = map[string]fault{
	"crash":              {inject: crashInstance, needsInstance: true},
	"duplicate-delivery": {inject: loseCommits},
	"failover":           {inject: killLeader},
	"fencing":            {inject: fenceInstance, needsInstance: true},
	"lost-ack":           {inject: loseAcks},
	"partition":          {inject: isolateLeader, needsPeers: true},
	"power-failure":      {inject: cutPower},
	"rebalance":          {inject: removeOneMember},
}

// lacks returns what the cluster lacks for the fault, or "".
func (f fault) lacks(c *Cluster) string {
	switch {
	case f.needsInstance && len(c.instances) == 0:
		return "an instance of the application; start one with Cluster.Run"
	case f.needsPeers && len(c.nodes) == 1:
		return "several nodes"
	}
	return ""
}

// choose returns the candidate that pick selects, and false if there is none.
func choose[T any](candidates []T, pick uint64) (chosen T, ok bool) {
	if len(candidates) == 0 {
		return chosen, false
	}
	return candidates[pick%uint64(len(candidates))], true
}

func (c *Cluster) chooseInstance(pick uint64) (*Instance, bool) {
	return choose(slices.DeleteFunc(slices.Clone(c.instances), func(i *Instance) bool { return !i.isRunning() }), pick)
}

// chooseLeader selects a partition, of any topic including those of the coordinators, and returns its leader.
func (c *Cluster) chooseLeader(pick uint64) (leader *Node, description string) {
	metadata := c.metadata()
	slices.SortFunc(metadata.Topics, func(a, b kmsg.MetadataResponseTopic) int { return cmp.Compare(*a.Topic, *b.Topic) })
	topic, ok := choose(metadata.Topics, pick>>32) // the high bits, so that it is independent of the partition
	if !ok {
		return nil, ""
	}
	partition := int32(pick % uint64(len(topic.Partitions)))
	leader = c.Leader(*topic.Topic, partition)
	return leader, fmt.Sprintf("node %d, the leader of %s/%d", leader.id, *topic.Topic, partition)
}

func crashInstance(c *Cluster, pick uint64, hold func()) string {
	i, ok := c.chooseInstance(pick)
	if !ok {
		return ""
	}
	i.crash()
	hold()
	i.start()
	return "crashed and restarted " + i.name
}

// fenceInstance makes a zombie: a process that is cut off, is replaced, and then reaches the cluster again.
func fenceInstance(c *Cluster, pick uint64, hold func()) string {
	// zombieTime is how long the old process runs once it is reconnected. It ends before the next fault, since
	// faults are at least a second apart.
	const zombieTime = 900 * time.Millisecond
	i, ok := c.chooseInstance(pick)
	if !ok {
		return ""
	}
	zombie := i.current
	zombie.replaced.Store(true)
	zombie.host.SetStalled(true)
	i.start()
	hold()
	zombie.host.SetStalled(false)
	time.Sleep(zombieTime)
	zombie.kill()
	return "stalled and replaced " + i.name + ", and let the old process continue"
}

// loseAcks drops the next acknowledgement on each client connection, so that clients retry writes that took
// effect. SetLoss returns the number of frames dropped since its previous call.
func loseAcks(c *Cluster, _ uint64, hold func()) string {
	c.memory.relay.SetLoss(relay.Acks)
	hold()
	lost := c.memory.relay.SetLoss(relay.None)
	if lost == 0 {
		return ""
	}
	return fmt.Sprint("acknowledgements lost: ", lost)
}

// loseCommits drops all offset commits for a while, and then removes every group member. The groups resume from
// old offsets, and so receive records again.
func loseCommits(c *Cluster, _ uint64, hold func()) string {
	c.memory.relay.SetLoss(relay.Commits)
	hold()
	removed := 0
	for _, m := range c.members() {
		if err := m.remove(); err == nil {
			removed++
		}
	}
	lost := c.memory.relay.SetLoss(relay.None)
	if lost+removed == 0 {
		return ""
	}
	return fmt.Sprintf("offset commits lost: %d; group members removed: %d", lost, removed)
}

func removeOneMember(c *Cluster, pick uint64, hold func()) string {
	m, ok := choose(c.members(), pick)
	if !ok {
		return ""
	}
	if err := m.remove(); err != nil {
		return "" // it has left, or its coordinator has moved
	}
	hold()
	return fmt.Sprintf("removed member %s from group %s", m.id, m.group)
}

func killLeader(c *Cluster, pick uint64, hold func()) string {
	leader, description := c.chooseLeader(pick)
	if leader == nil {
		return ""
	}
	leader.Kill()
	hold()
	c.must(leader.start())
	return "killed and restarted " + description
}

func isolateLeader(c *Cluster, pick uint64, hold func()) string {
	leader, description := c.chooseLeader(pick)
	if leader == nil {
		return ""
	}
	c.Partition(leader)
	hold()
	c.Heal()
	return "isolated " + description
}

func cutPower(c *Cluster, _ uint64, hold func()) string {
	for _, n := range c.nodes {
		n.Pause() // so that none reacts to the end of another
	}
	for _, n := range c.nodes {
		n.PowerOff()
	}
	hold()
	for _, n := range c.nodes {
		c.must(n.start())
	}
	return "powered all nodes off and on"
}
