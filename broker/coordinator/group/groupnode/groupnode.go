// Package groupnode connects the group coordinator to a node.
package groupnode

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/access/admission"
	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/coordinator/group"
	"github.com/pawlbroker/pawl/broker/coordinator/hosting"
	"github.com/pawlbroker/pawl/broker/internal/wiring"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/api"
)

const (
	protocolsSetting = "group.coordinator.rebalance.protocols"
	loadRetryDelay   = 100 * time.Millisecond
)

// New adds the group coordinator to coordinators, and registers the handlers of streams groups.
func New(n *wiring.Node, coordinators *hosting.Set, acls *admission.ACLs, rng *rand.Rand) *hosting.Coordinator {
	cfg := config(n)
	if acls.Enabled() {
		cfg.MayDescribe, cfg.MayCreate = acls.MayDescribe, acls.MayCreate
	}
	limits := coordination.Config{
		Timeout:    n.Duration("offsets.commit.timeout.ms"),
		LoadBytes:  int32(n.Config.Int("offsets.load.buffer.size")),
		RetryDelay: loadRetryDelay,
	}
	hosted := coordinators.AddRuntime(api.GroupCoordinator, coordination.New(group.Definition(cfg, rng), limits, n.ID))

	if !cfg.ConsumerAllowed { // every broker says so, and not only the coordinator
		reject := unsupported(n, protocolsSetting+" does not include consumer")
		n.Handlers.Register(kmsg.ConsumerGroupHeartbeat, reject)
		n.Handlers.Register(kmsg.ConsumerGroupDescribe, reject)
	}
	handleStreams := hosted.Handle
	if !protocolEnabled(n, "streams") {
		handleStreams = unsupported(n, protocolsSetting+" does not include streams")
	}
	n.Handlers.Register(kmsg.StreamsGroupHeartbeat, handleStreams)
	n.Handlers.Register(kmsg.StreamsGroupDescribe, handleStreams)
	// Kafka responds likewise without a plugin that stores descriptions (KIP-1331). Heartbeat responses never ask for one.
	n.Handlers.Register(kmsg.StreamsGroupTopologyDescriptionUpdate, unsupported(n, "pawl does not store topology descriptions"))
	return hosted
}

func unsupported(n *wiring.Node, reason string) func(wiring.Request) {
	return func(r wiring.Request) { n.Fail(r, fmt.Errorf("%w: %s", wire.ErrUnsupportedVersion, reason)) }
}

func protocolEnabled(n *wiring.Node, protocol string) bool {
	return slices.Contains(strings.Fields(strings.ReplaceAll(n.Config.Text(protocolsSetting), ",", " ")), protocol)
}

func config(n *wiring.Node) group.Config {
	b := *n.Config
	return group.Config{
		MinSession:         n.Duration("group.min.session.timeout.ms"),
		MaxSession:         n.Duration("group.max.session.timeout.ms"),
		InitialDelay:       n.Duration("group.initial.rebalance.delay.ms"),
		MaxSize:            int(b.Int("group.max.size")),
		ConsumerSession:    n.Duration("group.consumer.session.timeout.ms"),
		ConsumerHeartbeat:  n.Duration("group.consumer.heartbeat.interval.ms"),
		ConsumerMaxSize:    int(b.Int("group.consumer.max.size")),
		ConsumerAssignors:  b.ConsumerAssignors(),
		ConsumerMigration:  strings.ToLower(b.Text("group.consumer.migration.policy")),
		ConsumerAllowed:    protocolEnabled(n, "consumer"),
		MaxMetadata:        int(b.Int("offset.metadata.max.bytes")),
		Retention:          time.Duration(b.Int("offsets.retention.minutes")) * time.Minute,
		MaxAbandoned:       int(b.Int("pawl.offsets.max.abandoned.groups")),
		RetentionCheck:     n.Duration("offsets.retention.check.interval.ms"),
		MaxRecordBytes:     max(16<<20, int(b.Int("message.max.bytes"))),
		Broker:             b,
		AssignmentInterval: n.Duration,
	}
}
