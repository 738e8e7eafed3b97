package partition

import (
	"errors"

	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/tier"
	"github.com/pawlbroker/pawl/storage/record"
)

// sampleRemote describes a tiered partition. It returns nil for any other.
func (t *Table) sampleRemote(p *local.Partition) *telemetry.RemoteLog {
	if !p.IsTiered() {
		return nil
	}
	s := &telemetry.RemoteLog{LocalRetentionMillis: -1, LocalRetentionBytes: -1}
	if cfg := &p.Topic.Config; cfg.Delete {
		s.LocalRetentionMillis, s.LocalRetentionBytes = cfg.LocalRetention()
	}
	var uploadedEnd record.Offset
	if remote := p.RemoteLog(); p.HasObjects() {
		uploadedEnd = remote.End()
		s.SizeBytes = remote.SizeBytes()
		s.OldestMillis = int64(remote.Objects[0].Oldest)
	}
	lagBytes := tier.UploadLagBytes(p.View, uploadedEnd)
	s.TotalBytes = s.SizeBytes + lagBytes
	for segment := range p.View.Segments() {
		if segment.Active && segment.Next > uploadedEnd {
			s.TotalBytes += segment.Bytes
		}
	}
	if p.Replica.Leading() {
		s.UploadLagBytes = lagBytes
		if err := t.tier.Problem(p.LogID()); err != nil {
			s.Error = err.Error()
			if lost, ok := errors.AsType[*tier.LostError](err); ok && !lost.Exists {
				s.LostFrom, s.LostTo = int64(lost.From), int64(lost.To)
			}
		}
		s.Kept = telemetry.KeptObjects(t.tier.Kept(p.LogID()))
	}
	return s
}

// summarizeRemote adds a tiered partition that this node leads to the node's totals.
func (t *Table) summarizeRemote(p *local.Partition, sum *telemetry.Tiering) {
	if p.IsTiered() && p.Replica.Leading() {
		remote := t.sampleRemote(p)
		sum.SizeBytes += remote.SizeBytes
		sum.UploadLagBytes += remote.UploadLagBytes
		sum.KeptObjects += remote.Kept.Objects
		if remote.Error != "" {
			sum.FailingLogs++
		}
	}
}
