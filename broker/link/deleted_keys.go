package link

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

// keySearch finds out whether the holes that a mirror has copied were tombstones. It looks for a value that only the
// mirror has, and that no later record replaces.
type keySearch struct {
	comparison
	holes   record.Offset // checkpoint.Holes; only the values below it are candidates
	maxKeys int
	// overflow is the first candidate that did not fit into Unmatched, where the next pass begins, or 0.
	overflow record.Offset
	// goal is a last stable offset of the source from after all candidates were read, or 0. Whatever has replaced one is below it.
	goal record.Offset
}

// These bound the memory of the searches. No further one begins while they track maxSearchedKeys together.
const (
	searchesAtOnce   = 8
	maxKeysPerSearch = 1 << 17
	maxSearchedKeys  = searchesAtOnce * maxKeysPerSearch
)

func newKeySearch(holes record.Offset) *keySearch {
	k := &keySearch{holes: holes, maxKeys: maxKeysPerSearch}
	k.track = k.add
	return k
}

func (k *keySearch) add(r *codec.Entry, inMirror bool) {
	key := hashKey(r.Key)
	switch delete(k.Unmatched, key); {
	case !inMirror || r.Key == nil || r.Value == nil || r.Offset >= k.holes:
	case len(k.Unmatched) >= k.maxKeys:
		k.overflow = cmp.Or(k.overflow, r.Offset)
	case k.Unmatched == nil:
		k.Unmatched = map[uint64]unmatched{key: {r.Offset, true}}
	default:
		k.Unmatched[key] = unmatched{r.Offset, true}
	}
}

// searchKeys advances searches for a few seconds. It puts the result of a finished one into the pair's checkpoint.
func (s *session) searchKeys(pairs []*pair, searches map[*pair]*keySearch) {
	comparisons := map[*pair]*comparison{}
	s.loadEnds(pairs)
	for _, p := range pairs {
		k := searches[p]
		k.To, comparisons[p] = min(k.holes, p.end), &k.comparison
	}
	s.compare(pairs, comparisons, s.env.Now().Add(s.env.Tuning.Quiet))
	pairs = where(healthy(pairs), func(p *pair) bool { return searches[p].Next >= searches[p].holes })
	open := where(pairs, func(p *pair) bool { return len(searches[p].Unmatched) > 0 })
	s.loadEnds(open)
	for _, p := range healthy(open) {
		k := searches[p]
		k.To, k.goal = min(p.end, p.sourceStable), cmp.Or(k.goal, p.sourceStable)
	}
	s.compare(open, comparisons, s.env.Now().Add(s.env.Tuning.Quiet))
	for _, p := range healthy(pairs) {
		switch k := searches[p]; {
		case len(k.Unmatched) > 0 && k.Next < max(k.To, k.goal):
		case len(k.Unmatched) == 0 && k.overflow > 0:
			k.Next, k.overflow, k.goal = k.overflow, 0, 0
		default:
			p.checkpoint.Holes, p.checkpoint.MissedTombstones = 0, len(k.Unmatched) > 0
		}
	}
}

// awaitsSearch reports whether the mirror may have deleted keys, and a keySearch has yet to tell.
func (cp checkpoint) awaitsSearch() bool { return cp.Holes > 0 && !cp.MissedTombstones }

func (s *recordChecks) hasFindings(t *metadata.Topic) bool {
	for i := range t.Partitions {
		if hasFindings(s.image.MirrorCheckpoint(t.ID, i).Data) {
			return true
		}
	}
	return false
}

// findDeletedKeys continues the searches of the last periodic round, and stores their results.
func (s *recordChecks) findDeletedKeys(followed []*metadata.Topic) (err error) {
	if s.mode != periodicSync {
		return nil
	}
	if !slices.ContainsFunc(followed, s.hasFindings) {
		s.memory.searches = nil
		return nil
	}
	both, all := s.followedPairs(followed)
	known, searches, tracked := s.memory.searches, map[*pair]*keySearch{}, 0
	s.memory.searches = map[partitionKey]*keySearch{}
	keyOfPair := func(p *pair) partitionKey {
		partition, _ := s.image.Partition(p.topic.ID, p.mirror.Partition)
		return keyOf(partition)
	}
	var due []*pair
	for _, p := range all {
		if p.loadCheckpoint(s.image); !p.checkpoint.awaitsSearch() {
			continue
		}
		k := known[keyOfPair(p)]
		if k != nil && k.holes == p.checkpoint.Holes {
			due, tracked = append(due, p), tracked+len(k.Unmatched)
		} else { // waits for a round, since the copy may be about to meet further holes
			k = newKeySearch(p.checkpoint.Holes)
		}
		searches[p], s.memory.searches[keyOfPair(p)] = k, k
	}
	deadline := s.env.Now().Add(s.env.Tuning.Quiet)
	for pairs := range slices.Chunk(due, searchesAtOnce) {
		if s.env.Now() >= deadline {
			break
		}
		pairs = where(pairs, func(p *pair) bool { return tracked < maxSearchedKeys || len(searches[p].Unmatched) > 0 })
		_ = both.locate(pairs) // for the leader epochs; each pair has the error too
		both.loadStarts(pairs)
		pairs = where(pairs, func(p *pair) bool { return p.checkpoint.awaitsSearch() && p.checkpoint.Holes == searches[p].holes })
		both.searchKeys(pairs, searches)
		both.saveCheckpoints(where(pairs, func(p *pair) bool { return p.checkpoint.Holes == 0 }))
		for _, p := range pairs {
			tracked += len(searches[p].Unmatched)
			subject := fmt.Sprint("partition ", p.mirror.TopicPartition)
			switch d, differs := errors.AsType[*divergence](p.err); {
			case differs:
				s.block(subject, "differs from the source at offset %d: %s; %s", d.offset, d.text, recopyAdvice)
			case p.err != nil:
				err = cmp.Or(err, fmt.Errorf("%s: %w", subject, p.err))
			case p.checkpoint.MissedTombstones:
				s.env.Log.Warn("a mirror has keys that the source has deleted", slog.String("topic", p.topic.Name), slog.Int("partition", int(p.mirror.Partition)))
			}
		}
	}
	return err
}
