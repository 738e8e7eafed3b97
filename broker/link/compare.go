package link

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"hash/fnv"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/kclient/logcopy"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

// divergence is the error of a pair whose logs have different records.
type divergence struct {
	offset record.Offset
	text   string
}

func (d *divergence) Error() string {
	return fmt.Sprintf("the source has diverged from the mirror at offset %d: %s", d.offset, d.text)
}

// tailOffsets is how many offsets at the end of a mirror checkHistory compares.
const tailOffsets = 8

// checkHistory fails each pair whose mirror, up to pair.end, is not a prefix of the source's log. It also loads the
// checkpoints and the log start offsets.
func (s *session) checkHistory(pairs []*pair) {
	s.loadStarts(pairs)
	s.checkEpochs(pairs)
	// Epochs miss a source that was restored from a backup, and an append that a new checkpoint has overtaken.
	tails := map[*pair]*comparison{}
	for _, p := range pairs {
		tails[p] = &comparison{Next: p.end - tailOffsets, To: p.end}
	}
	s.compare(pairs, tails, clock.Never)
}

// checkEpochs fails each pair whose source has lost records of the last leader epoch that was copied.
func (s *session) checkEpochs(pairs []*pair) {
	begun := where(pairs, func(p *pair) bool { return p.checkpoint.Epoch != record.NoEpoch })
	lastEpoch := func(p *pair) record.LeaderEpoch { return p.checkpoint.Epoch }
	s.onSource().epochEnds(begun, lastEpoch, func(p *pair, epoch record.LeaderEpoch, end record.Offset) {
		if end < p.copiedEnd() || epoch < lastEpoch(p) && !s.endsInHole(p) {
			p.fail(&divergence{min(end, p.end), fmt.Sprintf("it has lost records of leader epoch %d, as in an unclean election", lastEpoch(p))})
		}
	})
}

// endsInHole reports whether Kafka's compaction has removed the batch at the mirror's last offset. It may then have removed
// that whole leader epoch, which a new replica never learns. Pawl keeps the epoch in a gap batch.
func (s *session) endsInHole(p *pair) bool {
	last := p.copiedEnd() - 1
	if last < p.sourceStart {
		return false
	}
	const oneBatch = 1
	options := s.env.Tuning.fetchOptions(oneBatch)
	options.MinBytes = 1
	fetched, err := s.reader().Read(s.source, options, p.source.at(last), s.env.Tuning.FetchWait)
	if s.onSource().fail(p, err) || s.onSource().fail(p, fetchError(fetched)) {
		return false
	}
	b, _, err := record.Cut(fetched.RecordBatches)
	state, _ := logcopy.CompactionOf(fetched)
	return !s.onSource().fail(p, err) && state.Reach == 0 && b.BaseOffset() > last && b.LeaderEpoch() > p.checkpoint.Epoch
}

// loadStarts reads what limits the range in which both logs have records.
func (s *session) loadStarts(pairs []*pair) {
	s.onSource().list(pairs, queryStart, func(p *pair, o record.Offset) { p.sourceStart = o })
	s.onMirror().list(pairs, queryStart, func(p *pair, o record.Offset) { p.start = o })
	image := s.env.Image()
	for _, p := range pairs {
		p.loadCheckpoint(image)
	}
}

// comparison is the progress of comparing the committed records of a pair.
type comparison struct {
	Next, To record.Offset // the range that remains
	Equal    int64         // the number of records that both sides have
	// Compacted counts the records that one side lacks, where compaction may have removed them.
	Compacted int64
	// Unmatched has those of them that no later record has replaced so far, by the hash of the key.
	Unmatched map[uint64]unmatched `json:",omitempty"`
	// track replaces addUnmatched, unless it is nil.
	track func(r *codec.Entry, inMirror bool)

	maxBytes int32 // limits the next read, unless it is 0
	strict   bool  // only the mirror's present cleanup policy excuses a record that it lacks
}

type unmatched struct {
	Offset   record.Offset
	InMirror bool
}

// maxUnmatched bounds comparison.Unmatched. Further keys are not tracked.
const maxUnmatched = 4096

// compare advances comparisons until they are complete, or until a deadline. It skips what either side has deleted.
func (s *session) compare(pairs []*pair, comparisons map[*pair]*comparison, deadline clock.Instant) {
	for _, p := range healthy(pairs) {
		if c, from := comparisons[p], max(p.sourceStart, p.start, p.checkpoint.SkipTo); c.Next < from {
			c.Next, c.Unmatched = from, nil
		}
	}
	const pairsPerRound, maxIdleRounds = 32, 10
	for idle := 0; ; {
		pairs = where(pairs, func(p *pair) bool { return p.err == nil && comparisons[p].Next < comparisons[p].To })
		if len(pairs) == 0 || s.env.Now() >= deadline {
			return
		}
		round := pairs[:min(len(pairs), pairsPerRound)]
		if s.compareNext(round, comparisons) {
			idle = 0
			continue
		}
		// A leader returns no records while it loads them from tiered storage, or if they are not committed yet.
		if idle++; idle >= maxIdleRounds || s.env.Sleep(s.env.Tuning.Poll) != nil {
			for _, p := range round {
				p.fail(retriablef("the source or the mirror returns no committed records at offset %d; if they are tiered, check the object store", comparisons[p].Next))
			}
		}
	}
}

// compareNext compares one fetch from each side, and reports whether any pair has advanced or failed.
func (s *session) compareNext(pairs []*pair, comparisons map[*pair]*comparison) (progress bool) {
	// The source may be far away, so it is asked only for what the mirror has returned. Its batches have the same sizes,
	// except that a marker is larger than a gap.
	copies := s.readNext(s.onMirror(), pairs, comparisons)
	returned := where(pairs, func(p *pair) bool { return copies[p] != nil && len(copies[p].RecordBatches) > 0 })
	for _, p := range returned {
		if c := comparisons[p]; c.To-c.Next <= tailOffsets {
			c.maxBytes = int32(len(copies[p].RecordBatches) + tailOffsets*record.HeaderSize)
		}
	}
	originals := s.readNext(s.onSource(), returned, comparisons)
	for _, p := range pairs {
		c := comparisons[p]
		from := c.Next
		c.maxBytes = 0
		if p.err == nil && originals[p] != nil && copies[p] != nil {
			state, _ := logcopy.CompactionOf(copies[p])
			p.fail(c.advance(newRecordReader(originals[p]), newRecordReader(copies[p]), state.Clean > from && !c.strict || s.config(p).Compact))
		}
		progress = progress || c.Next > from || p.err != nil
	}
	return progress
}

func (s *session) readNext(from side, pairs []*pair, comparisons map[*pair]*comparison) map[*pair]*logcopy.Fetched {
	results := map[*pair]*logcopy.Fetched{}
	from.eachLeader(pairs, func(_ int32, pairs []*pair) {
		var positions []logcopy.Position
		for _, p := range pairs {
			at := from.endpoint(p).at(comparisons[p].Next)
			at.MaxBytes = comparisons[p].maxBytes
			positions = append(positions, at)
		}
		fetched, throttle, err := from.fetch(from.client, s.env.Tuning.fetchOptions(s.env.Tuning.FetchBytes), positions...)
		err = cmp.Or(err, s.env.Sleep(throttle))
		for i, p := range pairs {
			if !from.fail(p, err) && fetched[i] != nil && !from.fail(p, fetchError(fetched[i])) {
				s.env.locked(func() { results[p] = fetched[i] })
			}
		}
	})
	return results
}

// fetchError makes OFFSET_OUT_OF_RANGE retriable, since the next attempt reads the log's offsets again.
func fetchError(p *logcopy.Fetched) error {
	err := kerr.ErrorForCode(p.ErrorCode)
	if errors.Is(err, kerr.OffsetOutOfRange) {
		return kclient.Transient(err)
	}
	return cmp.Or(err, checkOffset(p.HighWatermark))
}

// advance compares as far as both readers reach. compacted says that the mirror may have been compacted.
func (c *comparison) advance(source, mirror *recordReader, compacted bool) error {
	for c.Next < c.To {
		original, sourceNext := source.read(c.Next)
		copied, mirrorNext := mirror.read(c.Next)
		switch {
		case sourceNext == c.Next:
			return source.failure("source", c.Next)
		case mirrorNext == c.Next:
			return mirror.failure("mirror", c.Next)
		case original != nil && copied != nil:
			if field := differingField(original, copied); field != "" {
				return &divergence{c.Next, "the records have different " + field}
			}
			c.Equal++
			if len(c.Unmatched) > 0 {
				delete(c.Unmatched, hashKey(original.Key))
			}
		case original != nil && !compacted:
			return &divergence{c.Next, "the mirror lacks the record"}
		case copied != nil && source.isUncommitted(c.Next):
			return &divergence{c.Next, "the mirror has a record where the source has a marker or an aborted one"}
		case (original != nil || copied != nil) && c.track != nil:
			c.track(cmp.Or(original, copied), copied != nil)
		case original != nil || copied != nil:
			c.addUnmatched(cmp.Or(original, copied), copied != nil)
		}
		c.Next = min(sourceNext, mirrorNext, c.To)
	}
	return nil
}

func (c *comparison) addUnmatched(r *codec.Entry, inMirror bool) {
	c.Compacted++
	key := hashKey(r.Key)
	switch earlier, ok := c.Unmatched[key]; {
	case r.Key == nil: // compaction drops such a record
	case r.Value == nil:
		if earlier.InMirror == inMirror {
			delete(c.Unmatched, key)
		}
	case c.Unmatched == nil:
		c.Unmatched = map[uint64]unmatched{key: {r.Offset, inMirror}}
	case ok || len(c.Unmatched) < maxUnmatched:
		c.Unmatched[key] = unmatched{r.Offset, inMirror}
	}
}

// firstUnmatched returns an error for the first record that only one side has, although it is the last of its key.
func (c *comparison) firstUnmatched() error {
	first := unmatched{Offset: c.To}
	for _, u := range c.Unmatched { //pawl:unordered the minimum of distinct offsets
		if u.Offset < first.Offset {
			first = u
		}
	}
	switch {
	case first.Offset == c.To:
		return nil
	case first.InMirror:
		return &divergence{first.Offset, "the mirror has a key that the source has deleted"}
	}
	return &divergence{first.Offset, "the mirror lacks the last value of a key"}
}

func hashKey(key []byte) uint64 {
	h := fnv.New64a()
	h.Write(key)
	return h.Sum64()
}

func differingField(a, b *codec.Entry) string {
	same := func(x, y []byte) bool { return bytes.Equal(x, y) && (x == nil) == (y == nil) }
	switch {
	case !same(a.Key, b.Key):
		return "keys"
	case !same(a.Value, b.Value):
		return "values"
	case !bytes.Equal(a.RawHeaders, b.RawHeaders):
		return "headers"
	case a.Timestamp != b.Timestamp:
		return "timestamps"
	}
	return ""
}
