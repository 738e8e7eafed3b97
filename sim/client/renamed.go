package client

import (
	"time"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/ops"
	"github.com/pawlbroker/pawl/sim/internal/client/producer"
	"github.com/pawlbroker/pawl/sim/kernel"
)

// These types have other names in the internal packages. They are defined types rather
// than aliases so that their released names stay the same for reflection and apidiff.
type (
	// Gambler writes and reads a topic that may lose acknowledged records.
	Gambler producer.Lossy
	// LaxTopic describes the topic of a Gambler.
	LaxTopic producer.LossyTopic
	// Passer creates, writes, reads and deletes a topic over and over.
	Passer ops.TopicChurn
	// Hasty changes the voters without waiting for responses.
	Hasty ops.VoterChurn
)

// NewGambler starts a Gambler.
func NewGambler(k *kernel.Kernel, c *Cluster, turns *Turns, id history.Client, topic LaxTopic, watch Watcher, cfg Config) *Gambler {
	return (*Gambler)(producer.NewLossy(k, c, turns, id, producer.LossyTopic(topic), watch, cfg))
}

// NewPasser starts a Passer that reports violations to wrong.
func NewPasser(k *kernel.Kernel, c *Cluster, turns *Turns, id history.Client, topics NewTopic, watch Watcher, cfg Config, wrong func(string)) *Passer {
	return (*Passer)(ops.NewTopicChurn(k, c, turns, id, topics, watch, cfg, wrong))
}

// NewHasty starts a Hasty whose longest pause is every.
func NewHasty(k *kernel.Kernel, c *Cluster, turns *Turns, every time.Duration) *Hasty {
	return (*Hasty)(ops.NewVoterChurn(k, c, turns, every))
}

// Insist makes the client use one partition, or all if index is negative.
func (c *Gambler) Insist(index int32) { (*producer.Lossy)(c).Restrict(index) }

// Elect requests an unclean election.
func (c *Gambler) Elect(index int32) { (*producer.Lossy)(c).Elect(index) }

// Retire makes the client begin no more operations.
func (c *Gambler) Retire() { (*producer.Lossy)(c).Retire() }

// Idle reports whether the client has nothing in progress.
func (c *Gambler) Idle() bool { return (*producer.Lossy)(c).Idle() }

// Happen implements kernel.Handler.
func (c *Gambler) Happen(what kernel.What, arg uint64) { (*producer.Lossy)(c).Happen(what, arg) }

// Retire makes the client begin no more operations.
func (c *Passer) Retire() { (*ops.TopicChurn)(c).Retire() }

// Idle reports whether the client has nothing in progress.
func (c *Passer) Idle() bool { return (*ops.TopicChurn)(c).Idle() }

// Happen implements kernel.Handler.
func (c *Passer) Happen(what kernel.What, arg uint64) { (*ops.TopicChurn)(c).Happen(what, arg) }

// Retire makes the client begin no more operations.
func (c *Hasty) Retire() { (*ops.VoterChurn)(c).Retire() }

// Idle reports whether the client has nothing in progress.
func (c *Hasty) Idle() bool { return (*ops.VoterChurn)(c).Idle() }

// Happen implements kernel.Handler.
func (c *Hasty) Happen(what kernel.What, arg uint64) { (*ops.VoterChurn)(c).Happen(what, arg) }
