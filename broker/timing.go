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
	given := func(name string, field *time.Duration) {
		if _, ok := c.Broker.Given(name); ok {
			*field = c.millis(name)
		}
	}
	given("pawl.lease.ms", &c.Membership.Lease)
	given("pawl.read.confirm.timeout.ms", &c.Partition.ConfirmTimeout)
	given("broker.heartbeat.interval.ms", &c.Membership.HeartbeatEvery)
	// Clamp the interval to the limits above. Also fit three heartbeats into a session timeout, unless that
	// takes an interval below 100 ms.
	c.Membership.HeartbeatEvery = min(max(c.Membership.HeartbeatEvery, minHeartbeatInterval), maxHeartbeatInterval, max(c.millis("broker.session.timeout.ms")/3, 100*time.Millisecond))
	given("pawl.recovery.wait.ms", &c.Quorum.RecoveryWait)
	var election time.Duration
	if given("controller.quorum.election.timeout.ms", &election); election > 0 {
		c.Quorum.ElectionTicks = max(3, int(election/c.Quorum.Tick)) // 3 is the quorum's minimum
	}
	return c
}

func (c Config) millis(name string) time.Duration {
	return time.Duration(c.Broker.Int(name)) * time.Millisecond
}
