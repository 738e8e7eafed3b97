package workload

import (
	"cmp"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/backup"
	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/internal/objstore/simstore"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/backups"
	"github.com/pawlbroker/pawl/sim/internal/checker/liveness"
	"github.com/pawlbroker/pawl/sim/internal/client/coroutine"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/internal/client/txn"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/storage/record"
)

// backupWorkload runs the code of pawl backup create, under load and once after it, and checks each backup against
// the history. It then restores one of them into a new cluster (backup_restore.go).
type backupWorkload struct {
	set     *Set
	store   *simstore.Store
	clock   *kernel.Kernel // gives the store its time: the run's kernel, and later that of the restored cluster
	checker backups.Checker
	conns   *kafka.Cluster
	turns   *schedule.Turns
	process *backupProcess // the latest backup command
	retired bool
	// complete has the ids of the backups whose command has reported success.
	complete []string
}

// backupAndRestore returns the callbacks through which a run drives this workload, or none if the run has no backups.
func backupAndRestore(s *Set) hooks {
	if s.Config.Backup.PauseMillis == 0 {
		return hooks{}
	}
	w := &backupWorkload{set: s, clock: s.Kernel}
	w.store = simstore.New(s.Kernel.Stream("backup store"), func() time.Duration { return time.Duration(w.clock.Now()) })
	w.store.MaxLatency, w.store.PageObjects = cluster.Millis(s.Config.Backup.StoreMillis), 50
	return hooks{start: w.start, verify: w.verify, close: w.close}
}

func (w *backupWorkload) start() {
	s := w.set
	w.checker = backups.Checker{History: s.Check, Ledger: s.ledger, Group: txn.Group, Consumers: []string{GroupID, txn.Group}, Violate: w.violate}
	w.checker.Topics = s.durableTopics()
	w.setStoreFaults(int(s.Config.Backup.StoreFaultPercent))
	w.conns = w.connect(0, backupConnections, 2*s.requestTimeout())
	w.turns = s.schedule.ForClient("backup")
	w.scheduleTurn(w.turns.Random())
	s.background = append(s.background, w)
}

// durableTopics lists the topics that are compared with their backups. Those that are deleted and created again, or may
// lose records, have no single history to compare with.
func (s *Set) durableTopics() (names []string) {
	for _, t := range s.Topics() {
		mayBeDeleted := t.Name == deadLetterTopic && s.Config.Share.DeadLetters == flakyDeadLetters
		if !s.LossyTopics[t.Name] && t.Configs["pawl.flush"] != "os" && !mayBeDeleted {
			names = append(names, t.Name)
		}
	}
	return names
}

func (w *backupWorkload) setStoreFaults(percent int) {
	w.store.Faults = simstore.Faults{
		Timeout: 200 * time.Millisecond, FailPercent: percent, ThrottlePercent: percent, SlowPercent: percent, LostResponsePercent: percent,
		LateWritePercent: percent, TruncatePercent: percent, ShortPagePercent: 5 * percent,
	}
}

func (w *backupWorkload) connect(host, number int, timeout time.Duration) *kafka.Cluster {
	conns := w.set.dial(host, number, timeout)
	conns.UseNewestVersions()
	conns.DisableChecks()
	w.set.superUsers = append(w.set.superUsers, kafka.ClientID(number))
	return conns
}

// violate reports a violation, unless faults have destroyed committed records, or clocks have drifted further than the
// brokers' leases tolerate.
func (w *backupWorkload) violate(check, format string, args ...any) {
	if s := w.set; !s.DataLost() && !s.Exempt.ExcusesStale() {
		s.Check.Violate(check, format, args...)
	}
}

func (w *backupWorkload) scheduleTurn(rng *rand.Rand) {
	w.turns.Schedule(kernel.Between(rng, time.Millisecond, cluster.Millis(w.set.Config.Backup.PauseMillis)), w, 0)
}

// HandleEvent takes a turn, which is one backup. It implements kernel.Handler.
func (w *backupWorkload) HandleEvent(kernel.EventType, uint64) {
	if w.retired {
		return
	}
	rng := w.turns.Begin()
	w.turns.Describe("create a backup")
	w.startBackup(w.conns, rng, func(err error) {
		if err != nil && !w.faultsExplain(err) {
			w.violate(backups.CheckSucceeds, "create fails without a retry: %v", err)
		}
		w.scheduleTurn(rng)
	})
	if kernel.Percent(rng, int(w.set.Config.Backup.KillPercent)) {
		w.process.KillAfter(kernel.Between(rng, time.Millisecond, 500*time.Millisecond))
	}
}

// faultsExplain reports whether a backup under load may fail with err. That is so for the errors that stop once the
// faults have ended. Any other would keep a real backup from being made.
func (w *backupWorkload) faultsExplain(err error) bool {
	if errors.Is(err, coroutine.ErrKilled) || errors.Is(err, kclient.ErrGaveUp) {
		return true
	}
	// The first write of a killed command may take effect after the next command has chosen its backup id.
	return errors.Is(err, backup.ErrSuperseded) && w.store.Faults.LateWritePercent > 0
}

func (w *backupWorkload) drawCreateOptions(rng *rand.Rand) backup.CreateOptions {
	cfg := w.set.Config.Backup
	options := backup.DefaultCreateOptions()
	options.Nonce = rng.Uint32()
	options.Keep = int(cfg.Keep)
	options.Full = rng.IntN(20) == 0
	options.ChunkBytes = max(cmp.Or(cfg.ChunkBytes, options.ChunkBytes), 4)
	options.SaveInterval = 100 * time.Millisecond
	// A backup pauses transaction commits while it chooses its end offsets. A short pause may expire before that is
	// done, and the backup must then detect the commits that have happened meanwhile.
	options.MaxPause = []time.Duration{3 * time.Millisecond, 20 * time.Millisecond, 200 * time.Millisecond}[rng.IntN(3)]
	if w.set.FaultsEnded {
		options.MaxPause = backup.DefaultCreateOptions().MaxPause
	}
	return options
}

// startBackup starts a backup command, which checks the backup if it creates one, and then calls done.
func (w *backupWorkload) startBackup(conns *kafka.Cluster, rng *rand.Rand, done func(error)) {
	s := w.set
	options := w.drawCreateOptions(rng)
	began := w.checker.Begin()
	p := newBackupProcess(s.Cluster, conns, w.store)
	p.OnResponse = func(req kmsg.Request, resp kmsg.Response) error {
		began.ObserveOffsets(resp)
		return w.checkFetched(req, resp)
	}
	w.process = p
	p.Go(func() {
		env := p.env()
		if !s.FaultsEnded {
			env.RetryFor = 2 * time.Second
		}
		created, err := backup.Create(env, options)
		if created != nil {
			s.Count("backup: created")
			if !s.FaultsEnded {
				s.Count("backup: created under load")
			}
			w.complete = append(w.complete, created.ID)
			// Through inspection, the checker reads a copy of the store that has no latency or faults.
			w.checker.CheckBackup(w.inspection(w.store), created.ID, began)
		}
		done(err)
	})
}

// checkFetched shows the fetched batches to the replication checker, as every consumer does.
func (w *backupWorkload) checkFetched(req kmsg.Request, resp kmsg.Response) error {
	fetch, ok := resp.(*kmsg.FetchResponse)
	if !ok {
		return nil
	}
	topic := req.(*kmsg.FetchRequest).Topics[0].Topic
	if !slices.Contains(w.checker.Topics, topic) || len(fetch.Topics) == 0 {
		return nil
	}
	for _, p := range fetch.Topics[0].Partitions {
		for b, rest, err := record.Cut(p.RecordBatches); err == nil; b, rest, err = record.Cut(rest) {
			if !w.set.Check.Served(history.Partition{Topic: topic, Index: p.Partition}, b) {
				return kafka.ErrWrongOffset
			}
		}
	}
	return nil
}

// Retire implements backgroundClient.
func (w *backupWorkload) Retire() {
	w.retired = true
	if w.process != nil {
		w.process.Kill()
	}
}

// Idle implements backgroundClient.
func (w *backupWorkload) Idle() bool { return w.process == nil || w.process.Done() }

func (w *backupWorkload) close() {
	if w.process != nil {
		w.process.Close()
	}
}

// verify requires a backup of the healed cluster to succeed, and the kept ones to be intact and restorable.
func (w *backupWorkload) verify() {
	s := w.set
	if s.LivenessWaived() {
		return
	}
	w.setStoreFaults(0)
	s.RunFor(max(w.store.DisturbedUntil()-time.Duration(s.Kernel.Now()), 0)) // for late writes
	rng := s.Kernel.Stream("backup after faults")
	if !w.backUpWithoutFaults(rng) {
		return
	}
	if keep := int(s.Config.Backup.Keep); keep > 0 {
		w.complete = w.complete[max(len(w.complete)-keep, 0):]
	}
	if kept := w.checker.CheckIntact(w.inspection(w.store), w.complete); len(kept) > 0 && !s.Failed() {
		w.restore(kept[rng.IntN(len(kept))], rng)
	}
}

// backUpWithoutFaults runs a backup that must succeed and leave no unused objects. It reports whether it succeeded.
func (w *backupWorkload) backUpWithoutFaults(rng *rand.Rand) bool {
	s := w.set
	failure := errors.New("it does not finish")
	w.startBackup(w.connect(s.probeHost(), backupConnections+1, liveness.ClientTimeout), rng, func(err error) { failure = err })
	s.RunUntil(10*cluster.HealLimit, w.process.Done)
	if failure != nil {
		if !s.LivenessWaived() {
			w.violate(backups.CheckSucceeds, "create fails without faults: %v", failure)
		}
		w.process.Kill()
		return false
	}
	w.checker.CheckNoOrphans(w.inspection(w.store))
	s.AwaitConvergence()
	return true
}
