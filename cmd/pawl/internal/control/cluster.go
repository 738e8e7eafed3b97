package control

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/internal/plural"
	"github.com/pawlbroker/pawl/workloads/chaos/localcluster"
)

// This file has the faults that change the cluster. The callers hold Server.mu.

var errNoQuorum = errors.New("no majority of the nodes is available, so leaders are unknown; restart a node by its id, or heal")

// checkNames returns an error if a fault names a node, topic or partition that does not exist.
func (s *Server) checkNames(f *fault) error {
	if f.Node > len(s.cluster.Nodes) {
		return fmt.Errorf("unknown node %d, want 1 to %d", f.Node, len(s.cluster.Nodes))
	}
	name := cmp.Or(f.Topic, f.partition.Topic)
	if name == "" || f.key == kmsg.CreateTopics {
		return nil
	}
	topic, ok := s.cluster.NewestImage().Topic(name)
	if !ok {
		return fmt.Errorf("unknown topic %q; create it first", name)
	}
	if index := *cmp.Or(f.Partition, &f.partition.Index); index >= topic.Partitions {
		return fmt.Errorf("unknown partition %s/%d: the topic has %s", name, index, plural.Count(topic.Partitions, "partition"))
	}
	return nil
}

// apply returns once a fault is in force, or is ready to be added to the table.
func (s *Server) apply(f *fault) (err error) {
	var node *localcluster.Node
	switch needsLeader := cmp.Or(f.Leader, f.Coordinator, f.Group) != ""; {
	case needsLeader && !s.cluster.HasQuorum():
		return errNoQuorum
	case f.kind.apply != nil:
		return f.kind.apply(s, f)
	case f.kind.onNode == nil:
		f.Active = true
		return nil
	case f.Leader != "":
		node, err = s.cluster.Leader(f.partition.Topic, f.partition.Index)
	case f.Coordinator != "":
		node, err = s.cluster.Coordinator(f.Coordinator)
	default:
		node = s.cluster.Nodes[f.Node-1]
	}
	if err != nil {
		return err
	}
	f.Node, f.Hits = node.ID, 1
	return f.kind.onNode(s, node)
}

func (*Server) kill(n *localcluster.Node) error { return n.Kill() }
func (*Server) stop(n *localcluster.Node) error { return n.Stop() }

func (*Server) pause(n *localcluster.Node) error {
	if n.IsDown() {
		return fmt.Errorf("node %d is down", n.ID)
	}
	n.Pause()
	return nil
}

func (s *Server) isolate(n *localcluster.Node) error {
	switch {
	case len(s.cluster.Nodes) == 1:
		return errors.New("isolate needs several nodes")
	case s.isolated != nil && s.isolated != n:
		return fmt.Errorf("node %d is already isolated, and only one node can be; heal first", s.isolated.ID)
	}
	s.isolated = n
	s.cluster.Partition(n.ID)
	return nil
}

func (s *Server) restart(n *localcluster.Node) error {
	if s.isolated == n {
		s.isolated = nil
		s.cluster.Partition()
	}
	return n.Restart()
}

func (s *Server) moveLeader(f *fault) (err error) {
	var to *localcluster.Node
	if f.Node != 0 {
		to = s.cluster.Nodes[f.Node-1]
	}
	if to, err = s.cluster.MoveLeader(f.partition.Topic, f.partition.Index, to); err != nil {
		return err
	}
	f.Node, f.Hits = to.ID, 1
	return nil
}

// rebalance removes the members of a group, as if their sessions had expired.
func (s *Server) rebalance(f *fault) error {
	if _, err := s.cluster.Coordinator(f.Group); err != nil {
		return err
	}
	for _, m := range s.table.relay.Members() {
		if m.Group != f.Group {
			continue
		}
		s.table.relay.Forget(m) // first, because it may rejoin at once under the same id
		err := s.cluster.Await(time.Minute, func() error {
			err := s.cluster.RemoveMember(m.Heartbeat, m.Group, m.ID)
			if err == nil {
				f.Hits++
			}
			if rejection, ok := errors.AsType[*kerr.Error](err); ok && !rejection.Retriable { // it has left
				return nil
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	if f.Hits == 0 {
		return fmt.Errorf("group %q has no members", f.Group)
	}
	return nil
}
