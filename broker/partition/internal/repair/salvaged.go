package repair

// A salvaged log starts offline. Its storage.SalvageMark says whether it lacks records only at its ends (Prefix), and
// whether an operator has accepted the loss (Accepted). It can return to service with its log in two ways:
//
//   - As a follower, once it has left the ISR and ELR, if Prefix is set and the log starts no later than the
//     leader's. It then fetches the rest. Otherwise it discards the log like any corrupt one.
//   - As the leader, if Accepted is set. It can become the leader only as the sole replica or in an unclean
//     election.

import (
	"errors"
	"log/slog"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
)

const offlineAdvice = "if no other replica is intact, stop this node and run pawl recover logs"

// salvagedError is why a salvaged log is offline.
type salvagedError struct {
	storage.SalvageMark
	damage *storage.CorruptionError
}

func (e *salvagedError) Error() string { return e.damage.What }
func (e *salvagedError) Unwrap() error { return e.damage }

// IsSalvaged reports whether the partition is offline because it was salvaged.
func IsSalvaged(p *local.Partition) bool {
	var salvaged *salvagedError
	return errors.As(p.OfflineErr, &salvaged)
}

// AwaitsJournal reports whether the partition is offline until the node restarts with its journal volume.
func AwaitsJournal(p *local.Partition) bool {
	return salvageMark(p).AwaitsJournal && !salvageMark(p).Accepted
}

// salvageMark returns the mark of a partition that is offline because it was salvaged. For any other
// partition it returns the zero value, in which neither flag is set.
func salvageMark(p *local.Partition) storage.SalvageMark {
	if e, ok := errors.AsType[*salvagedError](p.OfflineErr); ok {
		return e.SalvageMark
	}
	return storage.SalvageMark{}
}

// keepOfflineIfSalvaged keeps a newly opened partition offline if its log has a salvage mark, and reports whether it
// has.
func keepOfflineIfSalvaged(p *local.Partition, rec *storage.RecoveredLog, out *local.Output) bool {
	mark, ok := rec.SalvageMark()
	if !ok {
		return false
	}
	p.OfflineErr = &salvagedError{mark, rec.Corruption}
	advice := offlineAdvice
	if mark.AwaitsJournal {
		advice = "mount the journal volume and restart this node; if that is lost, see pawl cluster health"
	}
	if !mark.Accepted {
		p.Log(out, slog.LevelError, "partition is offline because its log may have lost records",
			slog.String("err", rec.Corruption.What), slog.String("advice", advice))
	}
	return true
}

// ResumeAsLeader is called when an offline replica becomes the leader. It returns a salvaged log to service if an
// operator has accepted its loss of records.
func (r *Repairer) ResumeAsLeader(p *local.Partition, out *local.Output) {
	if salvageMark(p).Accepted {
		assert.Reached("partition: salvaged log leads")
		r.resumeSalvaged(p, "serving a log that pawl recover logs has rebuilt", out)
	}
}

// resignInterval paces the elections if every replica's log is salvaged.
const resignInterval = 2 * time.Second

// resignIfSalvaged handles a salvaged log that has won an unclean election but may not serve, because its
// loss is not accepted. It reports the log as corrupt every resignInterval, so that the controller elects
// another replica as soon as one is running.
func (r *Repairer) resignIfSalvaged(p *local.Partition, now clock.Instant, out *local.Output) {
	corrupted := r.logs[p]
	if !p.UncleanLeader || !IsSalvaged(p) {
		corrupted.resignAt = 0
		return
	}
	// The first call only starts the timer.
	if corrupted.resignAt != 0 && now >= corrupted.resignAt {
		out.Corrupt = append(out.Corrupt, wire.CorruptLog{Topic: p.Topic.ID, Index: p.Index, Epoch: p.Replica.PartitionEpoch()})
	}
	if now >= corrupted.resignAt {
		corrupted.resignAt = now.Add(resignInterval)
	}
}

// ResumeAsFollower returns a salvaged log to service if it can continue from the leader, whose fetch response
// is resp. It reports whether it did.
func (r *Repairer) ResumeAsFollower(p *local.Partition, resp *wire.FetchedPartition, out *local.Output) bool {
	if !salvageMark(p).Prefix || p.View.Start() > resp.LogStart {
		return false
	}
	assert.Reached("partition: salvaged log follows")
	r.resumeSalvaged(p, "fetching the rest of a salvaged log from the leader", out)
	return true
}

// resumeSalvaged returns the partition to service, logs text, and has the store remove the salvage mark.
func (r *Repairer) resumeSalvaged(p *local.Partition, text string, out *local.Output) {
	p.OfflineErr = nil
	r.Forget(p)
	p.Log(out, slog.LevelWarn, text, slog.Int64("log_start", int64(p.View.Start())), slog.Int64("log_end", int64(p.View.End())))
	out.Jobs = append(out.Jobs, job.In(p.Dir, job.Resume{Log: p.LogID()}))
}
