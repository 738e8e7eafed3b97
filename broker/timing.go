package broker

import "time"

// minHeartbeatInterval keeps the bounded list of pending heartbeats longer than a slow response.
const minHeartbeatInterval = 50 * time.Millisecond

// maxHeartbeatInterval keeps the metadata recent enough for retention and compaction.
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
	c.Membership.HeartbeatEvery = min(max(c.Membership.HeartbeatEvery, minHeartbeatInterval), maxHeartbeatInterval, max(c.millis("broker.session.timeout.ms")/3, 100*time.Millisecond))
	given("pawl.recovery.wait.ms", &c.Quorum.RecoveryWait)
	var election time.Duration
	if given("controller.quorum.election.timeout.ms", &election); election > 0 {
		c.Quorum.ElectionTicks = max(3, int(election/c.Quorum.Tick))
	}
	return c
}

func (c Config) millis(name string) time.Duration {
	return time.Duration(c.Broker.Int(name)) * time.Millisecond
}
