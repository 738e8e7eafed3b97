package cli

import (
	"context"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"
)

// groupSession tracks the membership of `pawl consume` in a consumer group.
type groupSession struct {
	hasJoined atomic.Bool
	// isLost is set from a failed session until the next join. The client has then dropped the offsets that it had
	// marked, so a commit succeeds without sending them.
	isLost atomic.Bool
}

// options returns the client's options that update s.
func (s *groupSession) options() []kgo.Opt {
	return []kgo.Opt{
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) {
			s.hasJoined.Store(true)
			s.isLost.Store(false)
		}),
		kgo.OnPartitionsLost(func(context.Context, *kgo.Client, map[string][]int32) { s.isLost.Store(true) }),
	}
}

// neverJoined reports whether every attempt to join has failed, which suggests a wrong address rather than an outage.
func (s *groupSession) neverJoined() bool { return s.isLost.Load() && !s.hasJoined.Load() }
