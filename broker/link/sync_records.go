package link

import (
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// recordChecks is the part of a syncer that finds where retention or compaction has made a mirror differ from its source.
type recordChecks struct {
	*syncRound
	memory *recordMemory
}

type recordMemory struct {
	lostStarts  map[startCheck]bool
	compactions map[replicaVersion]*pastCompaction
	searches    map[partitionKey]*keySearch
}

// followedPairs returns the partitions of the followed mirrors, and a session on the round's connections.
func (s *recordChecks) followedPairs(followed []*metadata.Topic) (both *session, pairs []*pair) {
	both = &session{env: s.env, link: s.link, spec: s.spec, source: s.source.Client, dest: s.dest.Client}
	for _, t := range followed {
		for partition := range s.image.Partitions(t.ID) {
			p := newPair(t, partition)
			p.source = endpoint{s.source.topics[t.Name].Route(partition.Index), record.NoEpoch}
			pairs = append(pairs, p)
		}
	}
	return both, pairs
}
