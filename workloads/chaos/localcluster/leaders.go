package localcluster

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
)

// Coordinator returns the coordinator of a group that exists. After a fault it waits for the failover.
func (c *Cluster) Coordinator(group string) (coordinator *Node, err error) {
	unknown := fmt.Errorf("group %q does not exist", group)
	topics, err := c.Topics()
	if err != nil {
		return nil, err
	}
	if topics["__consumer_offsets"] == 0 { // FindCoordinator would create it
		return nil, unknown
	}
	err = c.Await(timeout, func() error {
		return c.atCoordinator(func(n *Node) error {
			found, err := n.client().FindGroup(group)
			if err == nil && found.State == kclient.Dead {
				return permanentError{unknown}
			}
			coordinator = n
			return err
		})
	})
	return coordinator, err
}

// MoveLeader makes an in-sync follower the preferred replica of a partition, and waits until it leads. If to is nil,
// it chooses one.
func (c *Cluster) MoveLeader(topic string, partition int32, to *Node) (*Node, error) {
	from, err := c.Leader(topic, partition)
	if err != nil {
		return nil, err
	}
	state, err := from.partition(topic, partition)
	if err != nil {
		return nil, err
	}
	candidates := slices.DeleteFunc(c.availableNodes(), func(n *Node) bool { return n == from || !slices.Contains(state.ISR, int32(n.ID)) })
	switch {
	case to == from:
		return to, nil
	case len(candidates) == 0:
		return nil, fmt.Errorf("%s/%d has no available in-sync follower", topic, partition)
	case to == nil:
		to = candidates[0]
	case !slices.Contains(candidates, to):
		return nil, fmt.Errorf("node %d is not an available in-sync follower of %s/%d", to.ID, topic, partition)
	}
	i := slices.Index(state.Replicas, int32(to.ID))
	state.Replicas[0], state.Replicas[i] = state.Replicas[i], state.Replicas[0]
	reassign, elect := kmsg.NewPtrAlterPartitionAssignmentsRequest(), kmsg.NewPtrElectLeadersRequest()
	reassign.Topics = []kmsg.AlterPartitionAssignmentsRequestTopic{{Topic: topic,
		Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Partition: partition, Replicas: state.Replicas}}}}
	elect.Topics = []kmsg.ElectLeadersRequestTopic{{Topic: topic, Partitions: []int32{partition}}}
	return to, c.Await(timeout, func() error {
		if leader, err := c.Leader(topic, partition); err != nil || leader == to {
			return err
		}
		_, reassignErr := to.request(reassign)
		_, electErr := to.request(elect)
		return errors.Join(fmt.Errorf("node %d has not become the leader of %s/%d", to.ID, topic, partition), reassignErr, electErr)
	})
}
