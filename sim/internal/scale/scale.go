// Package scale runs a fixed scenario on a simulated cluster of any size, with the
// checkers on, and measures each phase. Comparing two sizes shows the costs that grow
// faster than the work.
//
// The scenario drives a cluster.Cluster. Its Check field is the checker, which sees the state of every node
// and is told what the client has observed; Check.Newest is the newest metadata image of any node.
// cluster.HealLimit is the simulator's timeout for anything to complete without faults.
package scale

import (
	"errors"
	"fmt"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/sim/internal/checker/observer"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/swarm"
	"github.com/pawlbroker/pawl/storage"
)

const (
	replicationFactor = 3
	numVoters         = 3
	// minBrokers leaves a broker that does not vote, and room to drain one.
	minBrokers = 5
	// maxTopicPartitions is below the controller's limit for one request.
	maxTopicPartitions = 9000
)

// Size is the size of a cluster.
type Size struct {
	Brokers    int
	Partitions int
	// TopicPartitions is the size of each topic. The last may be smaller.
	TopicPartitions int
}

func (s Size) String() string { return fmt.Sprintf("%dx%d", s.Brokers, s.Partitions) }

// Validate returns an error if the scenario cannot run at this size.
func (s Size) Validate() error {
	switch {
	case s.Brokers < minBrokers:
		return fmt.Errorf("%d brokers, want at least %d", s.Brokers, minBrokers)
	case s.Partitions < s.Brokers:
		return fmt.Errorf("%d partitions, want at least one for each of %d brokers", s.Partitions, s.Brokers)
	case s.TopicPartitions < 1 || s.TopicPartitions > maxTopicPartitions:
		return fmt.Errorf("%d partitions per topic, want 1 to %d", s.TopicPartitions, maxTopicPartitions)
	}
	return nil
}

// Phase is the cost of one phase, summed over all nodes.
type Phase struct {
	Name      string
	Simulated time.Duration
	Steps     int64 // events that the nodes handled
	Messages  int64 // requests and responses on all connections
	Bytes     int64 // of the messages

	// The remaining fields are zero without Options.CPU.

	StepCPU      time.Duration // in Node.Step
	LongestStep  time.Duration
	LongestEvent string // describes the event of LongestStep
}

// Options connect a run to the real world. None affects what happens in it.
type Options struct {
	// CPU, if set, returns the CPU time of the calling thread.
	CPU func() time.Duration
	// Begin, if set, is called before each phase.
	Begin func(phase string)
	// Done is called after each phase.
	Done func(Phase)
}

// Run runs the scenario. It fails if a checker reports a violation or a phase does not finish.
func Run(seed uint64, size Size, o Options) error {
	if err := size.Validate(); err != nil {
		return err
	}
	c := cluster.New(seed, runConfig(size))
	c.Settings = []metadata.Config{cluster.Setting("pawl.monitor.interval.ms", 5000)} // the default
	c.CheckIncrementally(size.Partitions * replicationFactor / size.Brokers)
	observer.Attach(c)
	m := attachMeter(c, o.CPU)
	s := &scenario{Cluster: c, size: size, client: newClient(c)}
	for _, phase := range phases {
		began := c.Kernel.Now()
		m.phase = Phase{Name: phase.name}
		if o.Begin != nil {
			o.Begin(phase.name)
		}
		err := phase.run(s)
		if v := c.Check.First(); v != nil {
			err = fmt.Errorf("%s: %s", v.Check, v.Text)
		} else if c.LivenessFailure != "" {
			err = errors.New(c.LivenessFailure)
		}
		if err != nil {
			return fmt.Errorf("phase %q: %w", phase.name, err)
		}
		m.phase.Simulated = c.Kernel.Now().Sub(began)
		o.Done(m.phase)
	}
	return nil
}

// runConfig returns a run without faults in which the nodes have their default settings.
// The exceptions are that journals are not preallocated and files are deleted sooner.
func runConfig(size Size) swarm.Config {
	nodeDefaults := broker.DefaultConfig(0, "")
	run := swarm.Plain()
	run.Nodes = int64(size.Brokers)
	run.Voters = numVoters
	run.Replication = replicationFactor
	run.MinISR = replicationFactor - 1
	run.LagMillis = partition.DefaultConfig().MaxLag.Milliseconds()
	run.CheckpointBytes = nodeDefaults.CheckpointBytes
	run.SnapshotEntries = int64(nodeDefaults.SnapshotEntries)
	run.JournalFileBytes = storage.DefaultConfig().JournalFileBytes
	run.NetMicros = 500
	run.DiskMicros = 2000
	run.FreeMillis = 1000 // log.segment.delete.delay.ms
	return run
}
