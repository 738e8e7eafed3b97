package partition

// A salvage is the offline command `pawl recover logs`. It rebuilds a corrupt log from what is still
// readable, so the result may lack committed records. It stores a storage.SalvageMark with the log, which has
// two flags:
//
//   - Prefix: the log has no holes or stale records, and lacks records only at its ends.
//   - Accepted: an operator has accepted the loss of records.
//
// A partition whose log has this mark starts offline, so the controller removes it from the ISR and from the
// eligible leader replicas (ELR). It can return to service with its log in two ways:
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
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/job"
)

const offlineAdvice = "if no other replica is intact, stop this node and run pawl recover logs"

// salvagedError is why a salvaged log is offline.
type salvagedError struct {
	storage.SalvageMark
	damage *storage.DamageError
}

func (e *salvagedError) Error() string { return e.damage.What }
func (e *salvagedError) Unwrap() error { return e.damage }

// isSalvaged reports whether the partition is offline because it was salvaged.
func (p *Partition) isSalvaged() bool {
	var salvaged *salvagedError
	return errors.As(p.offlineErr, &salvaged)
}

// salvageMark returns the mark of a partition that is offline because it was salvaged. For any other
// partition it returns the zero value, in which neither flag is set.
func (p *Partition) salvageMark() storage.SalvageMark {
	if e, ok := errors.AsType[*salvagedError](p.offlineErr); ok {
		return e.SalvageMark
	}
	return storage.SalvageMark{}
}

// keepOfflineIfSalvaged keeps a newly opened partition offline if its log has a salvage mark, and reports whether it
// has.
func (p *Partition) keepOfflineIfSalvaged(rec *storage.RecoveredLog, out *Out) bool {
	mark, ok := rec.SalvageMark()
	if !ok {
		return false
	}
	p.offlineErr = &salvagedError{mark, rec.Damage}
	if !mark.Accepted {
		out.Lines = append(out.Lines, Line{Level: slog.LevelError, Text: "partition is offline because its log may have lost records",
			Attrs: append(p.attrs(), slog.String("err", rec.Damage.What), slog.String("advice", offlineAdvice))})
	}
	return true
}

// resumeAsLeader is called when an offline replica becomes the leader. It returns a salvaged log to service if an
// operator has accepted its loss of records.
func (p *Partition) resumeAsLeader(out *Out) {
	if p.salvageMark().Accepted {
		assert.Reached("partition: salvaged log leads")
		p.resumeSalvaged("serving a log that pawl recover logs has rebuilt", out)
	}
}

// resignInterval paces the elections if every replica's log is salvaged.
const resignInterval = 2 * time.Second

// resignIfSalvaged handles a salvaged log that has won an unclean election but may not serve, because its
// loss is not accepted. It reports the log as corrupt every resignInterval, so that the controller elects
// another replica as soon as one is running.
//
// An unclean leader with any other kind of corruption makes no such report. The controller would replace it
// without waiting for its lease to expire. If a repair returned it to service meanwhile, two leaders would
// serve reads.
func (p *Partition) resignIfSalvaged(now clock.Instant, out *Out) {
	corrupted := p.corruption()
	if !p.uncleanLeader || !p.isSalvaged() {
		corrupted.resignAt = 0
		return
	}
	// The first call only starts the timer.
	if corrupted.resignAt != 0 && now >= corrupted.resignAt {
		out.Damaged = append(out.Damaged, wire.DamagedLog{Topic: p.topic.ID, Index: p.index, Epoch: p.replica.PartitionEpoch()})
	}
	if now >= corrupted.resignAt {
		corrupted.resignAt = now.Add(resignInterval)
	}
}

// resumeAsFollower returns a salvaged log to service if it can continue from the leader, whose fetch response
// is resp. It reports whether it did.
func (p *Partition) resumeAsFollower(resp *wire.FetchedPartition, out *Out) bool {
	if !p.salvageMark().Prefix || p.view.Start() > resp.LogStart {
		return false
	}
	assert.Reached("partition: salvaged log follows")
	p.resumeSalvaged("fetching the rest of a salvaged log from the leader", out)
	return true
}

// resumeSalvaged returns the partition to service, logs text, and has the store remove the salvage mark.
func (p *Partition) resumeSalvaged(text string, out *Out) {
	p.offlineErr = nil
	// ensureRare returns the state that few partitions need, and allocates it on first use.
	p.ensureRare().corruption = nil
	out.Lines = append(out.Lines, Line{Level: slog.LevelWarn, Text: text,
		Attrs: append(p.attrs(), slog.Int64("log_start", int64(p.view.Start())), slog.Int64("log_end", int64(p.view.End())))})
	out.Jobs = append(out.Jobs, job.In(p.dir, job.Resume{Log: p.logID()}))
}
