package broker

import "time"

// minHeartbeatInterval is the lowest broker heartbeat interval. A broker tracks a limited number of
// unanswered heartbeats, so at a higher rate it would forget one before a slow response arrived.
const minHeartbeatInterval = 50 * time.Millisecond

// maxHeartbeatInterval is the highest broker heartbeat interval. Retention and compaction run only while
// a recent heartbeat has confirmed that the node's metadata is current.
const maxHeartbeatInterval = 2 * time.Second

// withTiming returns the configuration with the timing settings of Broker applied.
// Those that are not set leave the corresponding fields alone.
func (c Config) withTiming() Config {
	applyIfSet := func(name string, field *time.Duration) {
		if _, ok := c.Broker.StaticValue(name); ok {
			*field = c.duration(name)
		}
	}
	applyIfSet("pawl.lease.ms", &c.Membership.Lease)
	applyIfSet("pawl.read.confirm.timeout.ms", &c.Partition.ConfirmTimeout)
	applyIfSet("broker.heartbeat.interval.ms", &c.Membership.HeartbeatEvery)
	// Clamp the interval to the limits above. Also fit three heartbeats into a session timeout, unless that
	// takes an interval below 100 ms.
	sessionLimit := max(c.duration("broker.session.timeout.ms")/3, 100*time.Millisecond)
	interval := max(c.Membership.HeartbeatEvery, minHeartbeatInterval)
	c.Membership.HeartbeatEvery = min(interval, maxHeartbeatInterval, sessionLimit)
	applyIfSet("pawl.recovery.wait.ms", &c.Quorum.RecoveryWait)
	var election time.Duration
	applyIfSet("controller.quorum.election.timeout.ms", &election)
	if election > 0 {
		c.Quorum.ElectionTicks = max(3, int(election/c.Quorum.Tick)) // 3 is the quorum's minimum
	}
	return c
}

func (c Config) duration(name string) time.Duration {
	return time.Duration(c.Broker.Int(name)) * time.Millisecond
}
