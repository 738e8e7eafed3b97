package partition

// A corrupt log is taken offline. The controller elects another leader, from which
// this broker copies the log again: see follower.discardCorrupt.

import (
	"errors"
	"log/slog"
	"syscall"

	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
)

// ReadFailed reports an error in reading a region that was being sent.
func (t *Table) ReadFailed(id storage.LogID, err error, at Moment, out *Out) {
	if p := t.partition(id); p != nil {
		t.readFailed(p, err, at, out)
	}
}

// readFailed takes the partition offline after corruption, or after an I/O error if
// another replica is in sync. It logs other unexpected errors.
func (t *Table) readFailed(p *Partition, err error, at Moment, out *Out) {
	if errors.As(err, new(*storage.DamageError)) || errors.Is(err, syscall.EIO) && t.inSyncElsewhere(p) {
		t.markOffline(p, err, at, out)
		return
	}
	if errors.Is(err, storage.ErrOutOfRange) || errors.Is(err, storage.ErrGone) || errors.Is(err, storage.ErrNoSpace) {
		return
	}
	out.Lines = append(out.Lines, Line{slog.LevelError, "read failed", append(p.attrs(), slog.String("err", err.Error()))})
}

// reportOffline tells the controller that the log is corrupt. Assign repeats the
// report for every new partition epoch.
func (p *Partition) reportOffline(out *Out) {
	if epoch := p.replica.PartitionEpoch(); epoch >= 0 {
		out.Damaged = append(out.Damaged, wire.DamagedLog{Topic: p.topic.ID, Index: p.index, Epoch: epoch})
	}
}

// markOffline makes the partition reject all requests with err.
func (t *Table) markOffline(p *Partition, err error, at Moment, out *Out) {
	if p.offline != nil {
		return
	}
	assert.Reached("partition: log corrupt")
	p.offline = err
	p.replica.Doubt()
	attrs := append(p.attrs(), slog.String("err", err.Error()))
	var d *storage.DamageError
	if errors.As(err, &d) {
		attrs = append(attrs, slog.String("file", d.File), slog.Int64("position", d.Pos))
	}
	attrs = append(attrs, slog.String("advice", offlineAdvice))
	out.Lines = append(out.Lines, Line{slog.LevelError, "partition is offline because its log is corrupt", attrs})
	p.reportOffline(out)
	t.fetches.notify(p, false, at, out)
	t.follower.updatePosition(p, at, out)
}
