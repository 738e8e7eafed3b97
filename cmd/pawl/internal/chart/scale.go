package chart

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/advice"
)

// node is a row of pawl cluster nodes.
type node struct {
	Node             int
	Address, Role    string
	Fenced, Cordoned bool
	Replicas         int // with those in the trash, and those that are planned
}

// nodes returns the registered nodes that are pods of the release.
func (s *step) nodes(ctx context.Context) (nodes []node, err error) {
	query := func(line string, result any) error {
		var out bytes.Buffer
		return cmp.Or(s.pawl(ctx, &out, line+" --json"), json.Unmarshal(out.Bytes(), result))
	}
	var plan wire.BalancePlan
	if err := cmp.Or(query("cluster nodes", &nodes), query("cluster rebalance --status", &plan)); err != nil {
		if s.AdminSecret != "" {
			err = fmt.Errorf("%w; if the login was rejected, put the current password of admin in Secret %s", err, s.AdminSecret)
		}
		return nil, err
	}
	for _, load := range plan.Nodes {
		if i := slices.IndexFunc(nodes, func(n node) bool { return n.Node == int(load.Node) }); i >= 0 {
			nodes[i].Replicas = max(nodes[i].Replicas, load.Before.Replicas, load.After.Replicas)
		}
	}
	return slices.DeleteFunc(nodes, func(n node) bool { return !strings.HasPrefix(n.Address, fmt.Sprintf("%s-%d.", s.Name, n.Node)) }), nil
}

// nodesToDrain returns the ids of the nodes that the change removes from count pods, as arguments. It fails if one cannot go.
func (s *step) nodesToDrain(ctx context.Context, count int) (ids string, err error) {
	if count <= s.Replicas {
		return "", nil
	}
	nodes, err := s.nodes(ctx)
	if err != nil {
		return "", fmt.Errorf("cannot tell whether the leaving nodes have replicas (%w); keep replicas=%d until that command works in a pod", err, count)
	}
	replicas := 0
	for _, n := range nodes {
		if n.Node < s.Replicas {
			continue
		}
		if n.Role != "follower" {
			return "", fmt.Errorf("replicas=%d removes a voter; first run pawl cluster voters remove %d", s.Replicas, n.Node)
		}
		ids += fmt.Sprint(" ", n.Node)
		replicas += n.Replicas
	}
	if replicas > 0 && !s.Scale {
		return "", advice.Errorf("replicas=%d removes nodes that still hold partitions; first run `pawl cluster drain %s`, "+
			"and once their pods are gone, pawl cluster unregister for each", s.Replicas, strings.Fields(ids))
	}
	return ids, nil
}

// drain empties the leaving nodes before their pods go.
func (s *step) drain(ctx context.Context) error {
	pods, err := s.appliedReplicas(ctx)
	if err != nil {
		return err
	}
	ids, err := s.nodesToDrain(ctx, pods)
	if ids == "" {
		return err
	}
	s.say("draining the nodes%s; if Helm stops waiting, the moves continue, and you can repeat its command", ids)
	return s.pawl(ctx, s.app.Out, "cluster drain"+ids)
}

// scale unregisters the nodes that have left, and starts a rebalance for new ones. It waits for the pods.
func (s *step) scale(ctx context.Context) error {
	for ; ctx.Err() == nil; time.Sleep(2 * time.Second) {
		err := s.tryScale(ctx)
		if err == nil {
			break
		}
		s.say("waiting: %v", err)
	}
	return ctx.Err()
}

func (s *step) tryScale(ctx context.Context) error {
	nodes, err := s.nodes(ctx)
	if err != nil {
		return err
	}
	var staying []node
	total := 0
	for _, n := range nodes {
		if n.Node < s.Replicas {
			staying, total = append(staying, n), total+n.Replicas
		} else if n.Replicas > 0 {
			s.say("node %d has no pod, but stays registered until pawl cluster drain %[1]d", n.Node)
		} else if err := s.pawl(ctx, s.app.Out, fmt.Sprint("cluster unregister ", n.Node)); err != nil {
			return err
		}
	}
	// A new node may already have replicas of new topics.
	lacksShare := func(n node) bool { return !n.Cordoned && 2*n.Replicas*len(staying) < total }
	switch {
	case len(staying) < s.Replicas:
		return fmt.Errorf("not all of the %d nodes have joined", s.Replicas)
	case !slices.ContainsFunc(staying, lacksShare):
		return nil
	case slices.ContainsFunc(staying, func(n node) bool { return n.Fenced }):
		return errors.New("a node is down, and a rebalance would skip its partitions")
	}
	return s.pawl(ctx, s.app.Out, "cluster rebalance")
}
