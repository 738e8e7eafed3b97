package link

import (
	"cmp"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// Summary condenses the partitions of some mirrors for monitoring.
type Summary struct {
	KnownLag     int64 // the sum over the partitions whose lag is known
	UnknownLags  int64 // the number of the others
	LostOffsets  int64
	BehindMillis int64 // of the partition Slowest
	Slowest      string
	Stall        string // of that partition
	Incomplete   string // the first partition that lacks records or tombstones
	Error        string // the first of a mirror that has not failed
}

// Summarize returns the Summary of topics.
func Summarize(topics ...TopicStatus) (s Summary) {
	for _, t := range topics {
		for _, p := range t.Partitions {
			name := kclient.TopicPartition{Topic: t.Name, Partition: p.Partition}
			if p.Lag == Unknown {
				s.UnknownLags++
			} else {
				s.KnownLag += p.Lag
			}
			s.LostOffsets += p.LostOffsets
			if p.BehindMillis > s.BehindMillis {
				s.BehindMillis, s.Slowest, s.Stall = p.BehindMillis, name.String(), p.Stall
			}
			if p.LostOffsets > 0 || p.MissedTombstones {
				s.Incomplete = cmp.Or(s.Incomplete, name.String())
			}
			if s.Error == "" && p.Error != "" && t.State == metadata.MirrorActive {
				s.Error = name.String() + ": " + p.Error
			}
		}
	}
	return s
}
