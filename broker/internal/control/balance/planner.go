package balance

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// maxSteps bounds the steps of each balancing stage. A plan that reaches it is valid but less even.
const maxSteps = 4_000_000

// Planner computes the same result as Plan, in increments of bounded work, for a caller that must not
// block. The result does not depend on the size of the increments.
type Planner struct {
	nodes      []Node
	partitions []Partition
	opts       Options

	cluster *cluster
	stages  []func() stage // constructors of the stages that have not begun
	current stage          // nil between stages
}

// A stage does one unit of its work, such as one move, and reports whether more remains.
type stage func() (more bool)

// NewPlanner begins a plan. The caller must not change the slices afterwards.
func NewPlanner(nodes []Node, partitions []Partition, opts Options) *Planner {
	c := newCluster(nodes, partitions)
	p := &Planner{nodes: nodes, partitions: partitions, opts: opts, cluster: c}
	add := func(enabled bool, begin func() stage) {
		if enabled {
			p.stages = append(p.stages, begin)
		}
	}
	// add appends a stage if its first argument is true. It takes a constructor, because a stage must start
	// from the placement that the earlier ones have left. By the phases of the package comment, the stages
	// are:
	//  1. resizeAll and pinOrSpread.
	//  2. level of replicaCount, twice.
	//  3. evenBytes, twice.
	//  4. chooseLeader, which orders each partition's replicas, and then level of leaderCount, twice.
	//
	// Where a stage appears twice, the first run (false) only adjusts changes that the plan makes anyway. The
	// second (true) makes further changes for the sake of balance, and so needs opts.Even.
	add(true, func() stage { return c.resizeAll(opts) })
	add(true, func() stage { return c.each(c.partitions, func(p *partition) { c.pinOrSpread(p, opts) }) })
	add(true, func() stage { return c.level(replicaCount{c, false}) })
	add(opts.Even, func() stage { return c.level(replicaCount{c, true}) })
	add(true, func() stage { return c.evenBytes(false) })
	add(opts.Even, func() stage { return c.evenBytes(true) })
	add(true, func() stage { return c.each(c.partitions, (*partition).chooseLeader) })
	add(true, func() stage { return c.level(leaderCount{c, false}) })
	add(opts.Even, func() stage { return c.level(leaderCount{c, true}) })
	return p
}

// Run continues the plan for about the given number of steps, and reports whether the plan is finished.
func (p *Planner) Run(steps int) (done bool) {
	c := p.cluster
	for began := c.spent; c.err == nil && (p.current != nil || len(p.stages) > 0); {
		if c.spent-began >= steps {
			return false
		}
		if p.current == nil {
			c.limit = c.spent + maxSteps
			p.current, p.stages = p.stages[0](), p.stages[1:]
		}
		if !p.current() {
			p.current = nil
		}
	}
	return true
}

// Result returns the new replicas of each partition, like Plan. Run must have returned true.
func (p *Planner) Result() ([][]metadata.NodeID, error) {
	if p.cluster.err != nil {
		return nil, p.cluster.err
	}
	targets := make([][]metadata.NodeID, len(p.partitions))
	for i, part := range p.cluster.partitions {
		targets[i] = make([]metadata.NodeID, len(part.replicas))
		for j, n := range part.replicas {
			targets[i][j] = n.ID
		}
	}
	return targets, nil
}

// Matches reports whether the planner began with this input. Sizes and free space are not
// compared: they are estimates, and change whenever a replica catches up.
func (p *Planner) Matches(nodes []Node, partitions []Partition, opts Options) bool {
	return opts == p.opts &&
		slices.EqualFunc(nodes, p.nodes, func(a, b Node) bool { return a.ID == b.ID && a.Rack == b.Rack && a.State == b.State }) &&
		slices.EqualFunc(partitions, p.partitions, func(a, b Partition) bool {
			return a.Topic == b.Topic && a.Index == b.Index && a.Factor == b.Factor && a.Offline == b.Offline && slices.Equal(a.Replicas, b.Replicas)
		})
}

// each returns a stage that calls f for one partition at a time.
func (c *cluster) each(partitions []*partition, f func(*partition)) stage {
	return func() bool {
		if len(partitions) > 0 {
			c.spent += 1 + len(partitions[0].replicas)
			f(partitions[0])
			partitions = partitions[1:]
		}
		return len(partitions) > 0
	}
}
