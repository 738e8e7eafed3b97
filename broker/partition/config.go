package partition

import (
	"fmt"
	"time"

	"github.com/pawlbroker/pawl/broker/partition/internal/session"
)

// Config configures a Table.
type Config struct {
	// FetchMaxBytes bounds the size of a fetch response. Kafka: fetch.max.bytes.
	FetchMaxBytes int64
	// FollowMaxBytes is roughly how many replicated bytes may wait for the disk
	// before the broker stops fetching from leaders.
	FollowMaxBytes int64
	// MaxLag is how long a follower may lag before it is removed from the ISR.
	// Kafka: replica.lag.time.max.ms.
	MaxLag time.Duration
	// Retry is the delay before an ISR proposal or a progress report is resent.
	Retry time.Duration
	// RackAware lets a consumer read from an in-sync follower in its rack. Kafka:
	// replica.selector.class.
	RackAware bool
	// Sessions configures the fetch session cache.
	Sessions session.Config
	// ConfirmTimeout is how long a read waits for proof that this broker still leads the partition; 0 means the
	// default.
	ConfirmTimeout time.Duration
	// AbortedIndexEntries bounds the aborted transactions that a partition keeps in
	// memory; 0 means the default. Reads find the others in the log.
	AbortedIndexEntries int
	// SplitStepBytes bounds the bytes copied in one step of a split; 0 means the default.
	SplitStepBytes int64
}

const defaultAbortedIndexEntries = 1024

// DefaultConfig returns Kafka's defaults, except that RackAware is on. It has no
// effect unless both brokers and consumers name their racks.
func DefaultConfig() Config {
	return Config{
		FetchMaxBytes: 55 << 20, FollowMaxBytes: 64 << 20, MaxLag: 30 * time.Second, Retry: 200 * time.Millisecond,
		ConfirmTimeout: defaultConfirmTimeout, RackAware: true, Sessions: session.DefaultConfig(),
	}
}

// Validate returns an error that names the first field out of range.
func (c Config) Validate() error {
	switch {
	case c.FetchMaxBytes < 1024:
		return fmt.Errorf("fetch.max.bytes %d, want at least 1024", c.FetchMaxBytes)
	case c.FollowMaxBytes < 1024:
		return fmt.Errorf("follower in-flight append limit %d bytes, want at least 1024", c.FollowMaxBytes)
	case c.MaxLag < time.Second:
		return fmt.Errorf("replica.lag.time.max.ms %v, want at least 1 s", c.MaxLag)
	case c.AbortedIndexEntries < 0:
		return fmt.Errorf("aborted index entries %d, want at least 0", c.AbortedIndexEntries)
	case c.SplitStepBytes < 0:
		return fmt.Errorf("split step of %d bytes, want at least 0", c.SplitStepBytes)
	case c.Retry < time.Millisecond:
		return fmt.Errorf("retry interval %v, want at least 1 ms", c.Retry)
	}
	return c.Sessions.Validate()
}
