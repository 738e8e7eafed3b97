package partition

import (
	"errors"

	"github.com/pawlbroker/pawl/broker/internal/tier"
	"github.com/pawlbroker/pawl/broker/telemetry"
	"github.com/pawlbroker/pawl/storage/record"
)

// sampleRemote describes a tiered partition. It returns nil for any other.
func (t *Table) sampleRemote(p *Partition) *telemetry.RemoteLog {
	if !p.isTiered() {
		return nil
	}
	s := &telemetry.RemoteLog{LocalRetentionMillis: -1, LocalRetentionBytes: -1}
	if cfg := &p.topic.Config; cfg.Delete {
		s.LocalRetentionMillis, s.LocalRetentionBytes = cfg.LocalRetention()
	}
	var uploadedEnd record.Offset
	if remote := p.remoteLog(); p.hasObjects() {
		uploadedEnd = remote.End()
		s.SizeBytes = remote.SizeBytes()
		s.OldestMillis = int64(remote.Objects[0].Oldest)
	}
	lagBytes := tier.UploadLagBytes(p.view, uploadedEnd)
	s.TotalBytes = s.SizeBytes + lagBytes
	for segment := range p.view.Segments() {
		if segment.Active && segment.Next > uploadedEnd {
			s.TotalBytes += segment.Bytes
		}
	}
	if p.replica.Leading() {
		s.UploadLagBytes = lagBytes
		if err := t.tier.Problem(p.logID()); err != nil {
			s.Error = err.Error()
			if lost, ok := errors.AsType[*tier.LostError](err); ok && !lost.Exists {
				s.LostFrom, s.LostTo = int64(lost.From), int64(lost.To)
			}
		}
		s.Kept = telemetry.KeptObjects(t.tier.Kept(p.logID()))
	}
	return s
}

// summarizeRemote adds a tiered partition that this node leads to the node's totals.
func (t *Table) summarizeRemote(p *Partition, sum *telemetry.Tiering) {
	if p.isTiered() && p.replica.Leading() {
		remote := t.sampleRemote(p)
		sum.SizeBytes += remote.SizeBytes
		sum.UploadLagBytes += remote.UploadLagBytes
		sum.KeptObjects += remote.Kept.Objects
		if remote.Error != "" {
			sum.FailingLogs++
		}
	}
}
