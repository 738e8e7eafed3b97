package workload

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/cleanup"
	"github.com/pawlbroker/pawl/sim/internal/checker/liveness"
	"github.com/pawlbroker/pawl/sim/internal/checker/ownership"
	"github.com/pawlbroker/pawl/sim/internal/checker/transactions"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/keyed"
	"github.com/pawlbroker/pawl/sim/internal/client/member"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/internal/client/txn"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/swarm"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/workloads/appendlog"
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
	set              *Set
	load             txn.Workload
	connections      int      // sets of connections opened so far
	transactionalIDs []string // the transactional ids in use
}

// transactional is the workload for transactions.
func transactional(s *Set) hooks {
	cfg := s.Config.Transactions
	if cfg.Writers == 0 {
		return hooks{}
	}
	w := &txnWorkload{set: s}
	maxEpoch := record.ProducerEpoch(cmp.Or(cfg.MaxEpoch, math.MaxInt16-1))
	w.load = txn.Workload{
		Workload:           (&cleanupWorkload{set: s}).newLoad(),
		Ledger:             transactions.New(maxEpoch, s.Check.Model, w.violate),
		Inputs:             []history.Partition{{Topic: txnInput}, {Topic: txnInput, Index: 1}},
		ScratchTopic:       s.withTiering(s.NewTopic("txn-scratch", 1)), // deleted while transactions include it
		Connect:            w.connect,
		TransactionTimeout: cluster.Millis(cmp.Or(cfg.TimeoutMillis, 1000)),
		LatePercent:        int(cfg.LatePercent),
		Turns:              func(name string) *schedule.Turns { return s.schedule.ForClient(name) },
		Eager:              s.Config.Clients.EagerTransactions == 1,
		Redraws:            s.Config.Clients.Redraw == 1,
		HasLeader:          s.hasLeader,
		BuildBatch:         w.buildBatch,
		Count:              w.countEvent,
	}
	w.load.Timeout = max(w.load.Timeout, 200*time.Millisecond) // a request may need several commits

	topics := []kafka.NewTopic{s.NewTopic(txnInput, len(w.load.Inputs))}
	s.CleanupTopics[txnInput] = true // the checker then keeps a model of the topic's records, which the ledger reads
	for _, t := range []keyed.Topic{{Name: "txn-expiring", Policy: "delete"}, {Name: "txn-compacted", Policy: "compact"}} {
		topics = append(topics, s.addKeyedTopic(&w.load.Workload, t, topicNeeds{durable: true}, s.Kernel.Stream(t.Name)))
		w.load.Outputs = append(w.load.Outputs, t.Partition())
	}

	// The ledger is shown every batch that a high watermark passes.
	s.Check.Host.Replicated = func(p history.Partition, b *cleanup.Batch) {
		w.load.Ledger.Replicated(p, b)
		w.load.Recorded.Replicated(p, b.Bytes)
	}
	s.ledger = w.load.Ledger
	s.Observers = append(s.Observers, w)
	reader := func() backgroundClient { return w.load.StartConsumer(10 * time.Millisecond) }
	return hooks{settings: w.settings(), topics: topics, prepare: w.prepare, start: w.start, reader: reader, verify: w.verify}
}

func (w *txnWorkload) settings() []metadata.Config {
	run := &w.set.Config
	settings := []metadata.Config{
		cluster.Setting("transaction.state.log.num.partitions", txn.StatePartitions),
		cluster.Setting("transaction.state.log.replication.factor", run.Replication),
		cluster.Setting("transaction.state.log.min.isr", run.MinISR),
		cluster.Setting("transaction.state.log.segment.bytes", max(minSegmentBytes, cmp.Or(4*run.Cleanup.OffsetsSegmentBytes, 1<<20))),
		cluster.Setting("transaction.abort.timed.out.transaction.cleanup.interval.ms", 100),
	}
	if expiry := run.Transactions.ExpiryMillis; expiry > 0 {
		settings = append(settings,
			cluster.Setting("transactional.id.expiration.ms", expiry),
			cluster.Setting("transaction.remove.expired.transaction.cleanup.interval.ms", 300))
	}
	// The processors need the group settings, which the consumer group workload adds if it exists.
	if run.Members == 0 {
		settings = append(settings, w.set.groupSettings()...)
	}
	return settings
}

// Starting sets the limits that have no configuration key.
func (w *txnWorkload) Starting(_ *cluster.Machine, c *broker.Config) {
	cfg := w.set.Config.Transactions
	c.MaxProducerEpoch = record.ProducerEpoch(cfg.MaxEpoch)
	c.Partition.AbortedIndexEntries = int(cfg.AbortedEntries)
}

// violate reports a violation. Once clocks have drifted beyond the supported bound, a deposed
// coordinator may still respond, so only the checks that concern a single partition apply.
func (w *txnWorkload) violate(check, format string, args ...any) {
	if check == transactions.CheckAborted || check == transactions.CheckUncommitted || !w.set.Exempt.ExcusesStale() {
		w.set.Check.Violate(check, format, args...)
	}
}

// buildBatch builds a transactional producer's batch. With Config.Clients.SharedTopics, which lets other clients
// write to the same topics, it compresses some batches as other workloads do.
func (w *txnWorkload) buildBatch(b *record.Builder, options record.Options, rng *rand.Rand) record.Batch {
	if w.set.Config.Clients.SharedTopics == 0 {
		return b.Build(options)
	}
	cfg := kafka.Config{CompressedIn10: int(w.set.Config.Compressed)}
	return cfg.BuildBatch(b, options, rng)
}

// hasLeader reports whether the newest metadata has a leader for a partition.
func (s *Set) hasLeader(p history.Partition) bool {
	partition, ok := cluster.FindPartition(s.Check.Newest(), p)
	return ok && partition.Leader != metadata.NoNode
}

// Commits counts the committed transactions. awaited tells the fault injector to wait for new commits, and not
// just for new appends, before its next burst of faults. An append needs only one partition, so appends resume
// long before a transaction has its coordinator and all its partitions again.
func (s *Set) Commits() (n int64, awaited bool) {
	awaited = s.Config.Transactions.Writers > 0 && s.Config.Clients.EagerTransactions == 1
	return s.commits, awaited
}

func (w *txnWorkload) countEvent(event string) {
	if event == txn.EventCommitted {
		w.set.commits++
	}
	if w.set.FaultsEnded {
		event += " after faults"
	}
	w.set.Count("transactions: " + event)
}

// connect returns new connections. Under load they come from the shared client hosts in turn. After the faults they use
// the host and the request timeout of the probe, the client that checks the healed cluster.
func (w *txnWorkload) connect() *kafka.Cluster {
	if w.set.FaultsEnded {
		return w.connectFrom(w.set.probeHost(), liveness.ClientTimeout)
	}
	return w.connectFrom(w.connections%len(w.set.Shared), 2*w.load.Timeout)
}

func (w *txnWorkload) connectFrom(host int, timeout time.Duration) *kafka.Cluster {
	w.connections++
	return w.set.connect(host, txnConnections+w.connections, timeout)
}

// producerConfig configures the i-th writer or processor, and records its transactional id.
// Config.Transactions.Protocol selects which producers use transaction version 2 (KIP-890): none if it is
// 0, all if it is 1, and those with an even i if it is 2.
func (w *txnWorkload) producerConfig(name, id string, i int) txn.ProducerConfig {
	if !slices.Contains(w.transactionalIDs, id) {
		w.transactionalIDs = append(w.transactionalIDs, id)
	}
	protocol := w.set.Config.Transactions.Protocol
	return txn.ProducerConfig{Name: name, TransactionalID: id, Version2: protocol == 1 || protocol == 2 && i%2 == 0, MixedProtocols: protocol == 2}
}

// prepare creates the coordinators' internal topics before the faults begin, in four runs out of five.
// Under faults their creation can take most of the load phase.
func (w *txnWorkload) prepare() {
	s := w.set
	if s.Kernel.Stream("coordinator topics").IntN(5) == 0 {
		return
	}
	for _, keyType := range []int8{0, kafka.TransactionCoordinator} { // 0 is the group coordinator
		s.command(&kmsg.FindCoordinatorRequest{
			CoordinatorType: keyType,
			CoordinatorKey:  txn.Group,
			CoordinatorKeys: []string{txn.Group},
		})
	}
}

func (w *txnWorkload) start() {
	s := w.set
	s.background = append(s.background, w.startClients()...)
	s.background = append(s.background, w.load.StartOperator(min(2*time.Second, cluster.Millis(s.Config.DurationMillis+1)/3)))
	if maxPause := cluster.Millis(s.Config.Cleanup.AlterMillis); maxPause > 0 {
		s.background = append(s.background, w.load.StartAdmin(w.connect(), s.schedule.ForClient("txn-admin"), 3*maxPause))
	}
	// The clients of the keyed workload write between the batches of transactions, and read uncommitted ones.
	if s.Config.Clients.SharedTopics == 1 {
		const pause = 200 * time.Millisecond
		const plain, idempotent = false, true
		s.background = append(s.background,
			w.load.Workload.StartProducer(w.connect(), s.schedule.ForClient("txn-plain-producer"), pause, plain),
			w.load.Workload.StartProducer(w.connect(), s.schedule.ForClient("txn-idempotent-producer"), pause, idempotent),
			w.load.Workload.StartConsumer(w.connect(), s.schedule.ForClient("txn-uncommitted-consumer"), pause))
		w.recordInputs()
	}
}

// recordInputs has the history of the input topic checked, and adds a plain producer and a reader to it.
func (w *txnWorkload) recordInputs() {
	s := w.set
	if s.Config.Cleanup.ProducerExpiryMillis > 0 {
		return // a late copy of an expired producer's batch is stored again, but a history needs unique records
	}
	cfg := appendlog.DefaultConfig(w.load.Inputs...)
	cfg.Producers, cfg.IdempotentProducers, cfg.Readers = 1, 0, 1
	load := must(appendlog.New(cfg))
	w.load.Recorded = &txn.History{History: load.History(), Topic: txnInput, Client: history.Client(load.Clients()), Now: s.Kernel.Now}
	clients := s.clientConfig()
	clients.MaxPause, clients.MaxWait, clients.Boundary = 100*time.Millisecond, 50*time.Millisecond, w.load.Boundary
	s.startRecordedWith(clients, load, []string{"txn-input-producer", "txn-input-reader"})
}

func (w *txnWorkload) startClients() (clients []backgroundClient) {
	pause := w.set.pause(20 * time.Millisecond)
	// Some runs replace the first two transactional ids with unusual ones that a broker could mishandle or confuse.
	ids := w.set.boundary().IDs(w.set.Kernel.Stream("transactional ids"), [2]string{"writer-0", "writer-1"})
	for i, name := range numberedNames("txn-writer", w.set.Config.Transactions.Writers) {
		// (i+1)/2 gives the second and third writers the same transactional id, so they fence each other.
		n := (i + 1) / 2
		id := fmt.Sprint("writer-", n)
		if n < len(ids) {
			id = ids[n]
		}
		// Two writers that fence each other in every turn would commit nothing, so in runs with eager (fast)
		// producers the second of such a pair pauses for longer.
		maxPause := pause
		if isRival := i > 0 && i%2 == 0; isRival && w.load.Eager {
			maxPause = time.Second
		}
		clients = append(clients, w.load.StartWriter(w.producerConfig(name, id, i), maxPause))
	}
	for i, m := range w.startMembers() {
		name := fmt.Sprint("txn-processor-", i)
		cfg := w.producerConfig(name, name, i+1)
		clients = append(clients, processor{w.load.StartProcessor(cfg, m, 2*pause), m})
	}
	return append(clients, w.load.StartConsumer(3*pause))
}

// startMembers starts the group members of the processors.
func (w *txnWorkload) startMembers() (members []*member.Member) {
	s := w.set
	run := &s.Config
	input, _ := s.Check.Newest().Topic(txnInput)
	session := cluster.Millis(run.MemberSessionMillis)
	cfg := member.Config{
		Group: txn.Group, Topic: txnInput, Partitions: func() int { return len(w.load.Inputs) },
		Numbering:        kafka.NewPartitionNumbering(input.ID, func([16]byte) string { return txnInput }),
		Cooperative:      s.Kernel.Stream("processors").IntN(2) == 0,
		MixedProtocols:   run.GroupProtocol() == swarm.MixedProtocols,
		Redraws:          run.Clients.Redraw == 1,
		SessionTimeout:   session,
		RebalanceTimeout: session,
	}
	owners := ownership.New(w.violate, w.set.Exempt.ExcusesStale)
	for i, name := range numberedNames("txn-member", run.Transactions.Processors) {
		cfg.ConsumerProtocol = run.GroupProtocol() == swarm.ConsumerProtocol || cfg.MixedProtocols && i%2 == 0
		// JoinGroup and SyncGroup use the second set of connections, which has a longer timeout.
		conns := w.connectFrom(s.probeHost(), session)
		joinConns := w.connectFrom(s.probeHost(), session+2*time.Second)
		m := member.New(s.Kernel, conns, joinConns, s.schedule.ForClient(name), w.connections, cfg, owners)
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
	p.member.LeaveForGood()
}
