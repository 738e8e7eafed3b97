package storage

import (
	"slices"

	"github.com/pawlbroker/pawl/storage/journal"
)

// quorumGrowBytes is how much of the quorum's journal is zeroed ahead at a time,
// at most. Metadata is little, and its first save is part of every first start.
const quorumGrowBytes = 32 << 10

func (c Config) quorum() journal.Config {
	return journal.Config{FileBytes: c.JournalFileBytes, GrowBytes: min(c.JournalGrowBytes, quorumGrowBytes)}
}

// openQuorum opens the quorum's journal and puts its records in out.
func (s *Store) openQuorum(mark cleanMark, out *Recovered) (err error) {
	from := journal.From{Durable: mark.quorum, Exact: out.Clean}
	s.quorum, err = journal.Open(s.fs, quorumDir, s.cfg.quorum(), from, func(g journal.Group) error {
		if g.Reset {
			out.Quorum = nil
		}
		for _, rec := range g.Records {
			out.Quorum = append(out.Quorum, slices.Clone(rec))
		}
		return nil
	})
	return err
}
