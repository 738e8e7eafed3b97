package client

import (
	"github.com/pawlbroker/pawl/sim/internal/client/consumer"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/kernel"
)

// Tail consumes all partitions of a topic with one fetch at a time, and sometimes rewinds.
type Tail consumer.Tail

// NewTail starts a consumer.
func NewTail(k *kernel.Kernel, c *Cluster, turns *Turns, topic string, partitions int, watcher Watcher, cfg Config) *Tail {
	return (*Tail)(consumer.NewTail((*kafka.Cluster)(c), (*schedule.Turns)(turns), topic, partitions, watcher, cfg.internal()))
}

// ClearHighWatermarks discards the known high watermarks, so that Done is false until a fetch returns new
// ones.
func (t *Tail) ClearHighWatermarks() { (*consumer.Tail)(t).ClearHighWatermarks() }

// StopRewinding stops the consumer from rewinding.
func (t *Tail) StopRewinding() { (*consumer.Tail)(t).StopRewinding() }

// Retire makes the consumer send no more requests.
func (t *Tail) Retire() { (*consumer.Tail)(t).Retire() }

// Done reports whether a partition is read to its end.
func (t *Tail) Done(partition int) bool { return (*consumer.Tail)(t).ReachedEnd(partition) }

// SessionsEstablished reports whether the fetch sessions with all leaders are established.
func (t *Tail) SessionsEstablished() bool { return (*consumer.Tail)(t).SessionsEstablished() }

// Read returns the sum of the consumer's positions in all partitions.
func (t *Tail) Read() (n int64) { return (*consumer.Tail)(t).TotalPosition() }

// Happen implements kernel.Handler.
func (t *Tail) Happen(what kernel.EventType, arg uint64) { (*consumer.Tail)(t).Happen(what, arg) }
