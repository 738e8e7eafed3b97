package workload

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/liveness"
	"github.com/pawlbroker/pawl/sim/internal/checker/ownership"
	"github.com/pawlbroker/pawl/sim/internal/checker/transactions"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/keyed"
	"github.com/pawlbroker/pawl/sim/internal/client/member"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/internal/client/txn"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/storage/record"
)

// txnInput is the processors' input topic. It keeps every record, so that the final check can require an
// output for each consumed one.
const txnInput = "txn-input"

// txnWorkload runs the clients of transactions. Writers commit and abort transactions on the output topics.
// Processors form a consumer group, and copy records from txnInput to the outputs with a
// consume-transform-produce loop. A read_committed consumer reads the result.
//
// The ledger (load.Ledger) is the checker of transactions. It sees every batch that is replicated, and
// checks the clients' observations against those.
type txnWorkload struct {
	cluster.NopObserver
	s           *Set
	load        txn.Workload
	connections int      // sets of connections opened so far
	ids         []string // the transactional ids in use
}

// transactional is the workload for transactions.
func transactional(s *Set) hooks {
	w, cfg := &txnWorkload{s: s}, s.Config.Transactions
	if cfg.Writers == 0 {
		return hooks{}
	}
	// The first argument of the ledger is the last valid producer epoch. Scratch is a topic that is deleted
	// while transactions include it.
	w.load = txn.Workload{
		Workload: (&cleanupWorkload{s: s}).newLoad(),
		Ledger:   transactions.New(record.ProducerEpoch(cmp.Or(cfg.MaxEpoch, math.MaxInt16-1)), s.Check.Model, w.violate),
		Inputs:   []history.Partition{{Topic: txnInput}, {Topic: txnInput, Index: 1}}, Scratch: s.NewTopic("txn-scratch", 1),
		Connect: w.connect, TransactionTimeout: cluster.Millis(cmp.Or(cfg.TimeoutMillis, 1000)), LatePercent: int(cfg.LatePercent),
		Turns:      func(name string) *schedule.Turns { return s.schedule.Of(name) },
		Count:      w.count,
		StaleReads: func() bool { return s.Check.Beyond },
	}
	w.load.Timeout = max(w.load.Timeout, 200*time.Millisecond) // a request may need several commits
	w.load.Topics = []keyed.Topic{{Name: "txn-expiring", Policy: "delete"}, {Name: "txn-compacted", Policy: "compact"}}
	topics := []kafka.NewTopic{s.NewTopic(txnInput, len(w.load.Inputs))}
	for _, t := range w.load.Topics {
		topic := s.NewTopic(t.Name, 1)
		maps.Copy(topic.Configs, t.DrawConfigs(s.Kernel.Stream(t.Name)))
		topics, w.load.Outputs = append(topics, topic), append(w.load.Outputs, t.Partition())
	}
	for _, t := range topics {
		s.CleanupTopics[t.Name] = true // the ledger needs their models
	}
	// The ledger is shown every batch that a high watermark passes.
	s.Check.Host.Replicated, s.Observers = w.load.Ledger.Replicated, append(s.Observers, w)
	return hooks{settings: w.settings(), topics: topics, prepare: w.prepare, start: w.start, verify: w.verify}
}

func (w *txnWorkload) settings() []metadata.Config {
	run := &w.s.Config
	settings := []metadata.Config{
		cluster.Setting("transaction.state.log.num.partitions", txn.StatePartitions),
		cluster.Setting("transaction.state.log.replication.factor", run.Replication),
		cluster.Setting("transaction.state.log.min.isr", run.MinISR),
		// 14 is the smallest valid segment size.
		cluster.Setting("transaction.state.log.segment.bytes", max(14, cmp.Or(4*run.Cleanup.OffsetsSegmentBytes, 1<<20))),
		cluster.Setting("transaction.abort.timed.out.transaction.cleanup.interval.ms", 100),
	}
	if expiry := run.Transactions.ExpiryMillis; expiry > 0 {
		settings = append(settings,
			cluster.Setting("transactional.id.expiration.ms", expiry),
			cluster.Setting("transaction.remove.expired.transaction.cleanup.interval.ms", 300))
	}
	// The processors need the group settings, which the consumer group workload adds if it exists.
	if run.Members == 0 {
		settings = append(settings, w.s.groupSettings()...)
	}
	return settings
}

// Starting sets the limits that have no configuration key.
func (w *txnWorkload) Starting(_ *cluster.Machine, c *broker.Config) {
	cfg := w.s.Config.Transactions
	c.MaxProducerEpoch, c.Partition.AbortedIndexEntries = record.ProducerEpoch(cfg.MaxEpoch), int(cfg.AbortedEntries)
}

// violate reports a violation. Once clocks have drifted beyond the supported bound, a deposed
// coordinator may still respond, so only the checks that concern a single partition apply.
func (w *txnWorkload) violate(check, format string, args ...any) {
	if !w.s.Check.Beyond || check == transactions.CheckAborted || check == transactions.CheckUncommitted {
		w.s.Check.Violate(check, format, args...)
	}
}

func (w *txnWorkload) count(event string) {
	if w.s.FaultsEnded {
		event += " after faults"
	}
	w.s.Count("transactions: " + event)
}

// connect returns new connections. Under load they come from the shared client hosts in turn. After the
// faults they come from the probe's host, with the probe's request timeout.
func (w *txnWorkload) connect() *kafka.Cluster {
	if w.s.FaultsEnded {
		return w.connectFrom(w.s.probeHost(), liveness.Patience)
	}
	return w.connectFrom(w.connections%len(w.s.Shared), 2*w.load.Timeout)
}

func (w *txnWorkload) connectFrom(host int, timeout time.Duration) *kafka.Cluster {
	w.connections++
	return w.s.connect(host, txnConnections+w.connections, timeout)
}

// producer configures the i-th writer or processor, and adds its transactional id to w.ids.
// Config.Transactions.Protocol selects which producers use transaction version 2 (KIP-890): none if it is
// 0, all if it is 1, and those with an even i if it is 2.
func (w *txnWorkload) producer(name, id string, i int) txn.ProducerConfig {
	if !slices.Contains(w.ids, id) {
		w.ids = append(w.ids, id)
	}
	protocol := w.s.Config.Transactions.Protocol
	return txn.ProducerConfig{Name: name, TransactionalID: id, Version2: protocol == 1 || protocol == 2 && i%2 == 0}
}

// prepare creates the coordinators' internal topics before the faults begin, in four runs out of five.
// Under faults their creation can take most of the load phase.
func (w *txnWorkload) prepare() {
	s := w.s
	if s.Config.Cleanup.Upgrade != noUpgrade || s.Kernel.Stream("coordinator topics").IntN(5) == 0 {
		return
	}
	for _, keyType := range []int8{0, kafka.TransactionCoordinator} { // 0 is the group coordinator
		s.request(nil, &kmsg.FindCoordinatorRequest{CoordinatorType: keyType, CoordinatorKey: txn.Group, CoordinatorKeys: []string{txn.Group}})
	}
}

func (w *txnWorkload) start() {
	s := w.s
	s.background = append(append(s.background, w.startClients()...), w.load.StartOperator(2*time.Second))
	if every := cluster.Millis(s.Config.Cleanup.AlterMillis); every > 0 {
		s.background = append(s.background, w.load.StartAdmin(w.connect(), s.schedule.Of("txn-admin"), 3*every))
	}
}

func (w *txnWorkload) startClients() (clients []backgroundClient) {
	const pause = 20 * time.Millisecond
	for i, name := range numbered("txn-writer", w.s.Config.Transactions.Writers) {
		// (i+1)/2 gives the second and third writers the same transactional id, so they fence each other.
		clients = append(clients, w.load.StartWriter(w.producer(name, fmt.Sprint("writer-", (i+1)/2), i), pause))
	}
	for i, m := range w.startMembers() {
		name := fmt.Sprint("txn-processor-", i)
		clients = append(clients, processor{w.load.StartProcessor(w.producer(name, name, i+1), m, 2*pause), m})
	}
	return append(clients, w.load.StartConsumer(3*pause))
}

// startMembers starts the group members of the processors.
func (w *txnWorkload) startMembers() (members []*member.Member) {
	s, run := w.s, &w.s.Config
	input, _ := s.Check.Newest().Topic(txnInput)
	session := cluster.Millis(run.MemberSessionMillis)
	cfg := member.Config{
		Group: txn.Group, Topic: txnInput, Partitions: func() int { return len(w.load.Inputs) },
		Catalogue:   kafka.NewCatalogue(input.ID, func([16]byte) string { return txnInput }),
		Cooperative: s.Kernel.Stream("processors").IntN(2) == 0, Mixed: run.MemberKind == MixedProtocols, Session: session, Rebalance: session,
	}
	owners := ownership.New(w.violate, w.load.StaleReads)
	for i, name := range numbered("txn-member", run.Transactions.Processors) {
		cfg.Consumer = run.MemberKind == ConsumerProtocol || cfg.Mixed && i%2 == 0
		// JoinGroup and SyncGroup use the second set of connections, which has a longer timeout.
		fast, slow := w.connectFrom(s.probeHost(), session), w.connectFrom(s.probeHost(), session+2*time.Second)
		m := member.New(s.Kernel, fast, slow, s.schedule.Of(name), w.connections, cfg, owners)
		m.StopConsuming() // the processor fetches and commits instead
		members = append(members, m)
	}
	return members
}

// processor leaves its group when it retires.
type processor struct {
	*txn.Client
	member *member.Member
}

// Retire implements backgroundClient.
func (p processor) Retire() {
	p.Client.Retire()
	p.member.End()
}
