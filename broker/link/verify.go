package link

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// Verification is the result of comparing mirrors with their source.
type Verification struct {
	Partitions int   `json:"partitions"`
	Records    int64 `json:"records"` // equal on both sides
	// Compacted counts the records that only one side has, because the two compact at different times.
	Compacted int64 `json:"compacted"`
	// Expired counts the source's offsets that the mirrors' retention has deleted.
	Expired int64 `json:"expired"`
	// Pending counts the source's offsets beyond the mirrors, which were not compared.
	Pending     int64        `json:"pending"`
	Differences []Difference `json:"differences"` // the first of each partition
}

// Difference is an offset at which a mirror differs from its source.
type Difference struct {
	kclient.TopicPartition
	Offset int64  `json:"offset"`
	Text   string `json:"text"`
	// SourceDeleted says that the source no longer has the partition.
	SourceDeleted bool `json:"source_deleted,omitempty"`
}

// verifyCursor is the progress in one partition, which the client keeps between calls.
type verifyCursor struct {
	kclient.TopicPartition
	Last       record.Offset // if not 0, only this many offsets at the end are compared
	Comparison comparison
	Began      record.Timestamp // 0 until Comparison has its range
	Expired    int64
	Pending    int64
	Difference *Difference
	Done       bool
}

type verifyArgs struct {
	Link    string
	Cursors []verifyCursor
}

const (
	verifyPartitions = 32 // in one call
	verifyCallTime   = 5 * time.Second
	verifyRetryTime  = 30 * time.Second
)

// Verify compares the committed records of the named mirrors, or of all, with the source's. It covers the offsets that
// both sides have when it reaches a partition.
func Verify(c *kclient.Client, name string, topics []string) (Verification, error) {
	return VerifyLast(c, name, topics, 0)
}

// VerifyLast is Verify for that many of each partition's last common offsets, or for all if last is 0.
func VerifyLast(c *kclient.Client, name string, topics []string, last record.Offset) (Verification, error) {
	v := Verification{Differences: []Difference{}}
	retry := kclient.Retry{If: kclient.Retriable, For: verifyRetryTime}
	var cursors []verifyCursor
	err := retry.Do(c.Runtime, func() (err error) {
		cursors, err = verifyCursors(c, name, topics, last)
		return err
	})
	for err == nil && len(cursors) > 0 {
		n := cursorsInCall(cursors)
		var advanced []verifyCursor
		err = retry.Do(c.Runtime, func() error { return callSyncer(c, linkwire.OpVerify, verifyArgs{name, cursors[:n]}, &advanced) })
		for _, cursor := range advanced {
			if cursor.Done {
				v.add(cursor)
			}
		}
		cursors = append(where(advanced, func(c verifyCursor) bool { return !c.Done }), cursors[n:]...)
	}
	return v, err
}

// cursorsInCall returns how many of the first cursors fit into a broker's limit of 1 MiB for arguments.
func cursorsInCall(cursors []verifyCursor) (n int) {
	for keys := 0; n < min(len(cursors), verifyPartitions); n++ {
		if keys += len(cursors[n].Comparison.Unmatched); n > 0 && keys > 3*maxUnmatched {
			break
		}
	}
	return n
}

func (v *Verification) add(c verifyCursor) {
	v.Partitions++
	v.Records += c.Comparison.Equal
	v.Compacted += c.Comparison.Compacted
	v.Expired += c.Expired
	v.Pending += c.Pending
	if c.Difference != nil {
		v.Differences = append(v.Differences, *c.Difference)
	}
}

func verifyCursors(c *kclient.Client, name string, topics []string, last record.Offset) (cursors []verifyCursor, err error) {
	s, err := describeTopics(c, name, topics)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, t := range s.Topics {
		names = append(names, t.Name)
	}
	found, _ := c.Topics(names...) // each topic has the error too
	for _, name := range names {
		if err := found[name].Err; err != nil {
			return nil, fmt.Errorf("topic %s: %w", name, err)
		}
		for i := range found[name].Leaders {
			cursors = append(cursors, verifyCursor{TopicPartition: kclient.TopicPartition{Topic: name, Partition: int32(i)}, Last: last})
		}
	}
	return cursors, nil
}

// verify advances the cursors for about verifyCallTime.
func (e *Engine) verify(args verifyArgs) ([]verifyCursor, error) {
	image := e.env.Image()
	l, ok := image.Link(args.Link)
	if !ok {
		return nil, kclient.Transient(noLink(args.Link))
	}
	var pairs []*pair
	for _, c := range args.Cursors {
		t, ok := image.Topic(c.Topic)
		if !ok || t.Mirror == nil || t.Mirror.Link != l.ID || c.Partition < 0 || c.Partition >= t.Partitions {
			return nil, retriablef("link %s does not mirror partition %v", l.Name, c.TopicPartition)
		}
		p, _ := image.Partition(t.ID, c.Partition)
		pairs = append(pairs, newPair(t, p))
	}
	s := &session{env: e.env, link: l}
	defer s.close()
	if err := s.open(); err != nil {
		return nil, err
	}
	if err := s.locate(pairs); err != nil {
		return nil, err
	}
	before := slices.Clone(args.Cursors)
	s.verifyPairs(pairs, args.Cursors)
	var err error
	progress := false
	for i, p := range pairs {
		c := &args.Cursors[i]
		switch d, diverged := errors.AsType[*divergence](p.err); {
		case diverged:
			c.Difference = &Difference{c.TopicPartition, int64(d.offset), d.text, false}
		case errors.Is(p.err, kerr.UnknownTopicOrPartition) && !p.topic.Mirror.ReadOnly() && p.version == 0 && c.Partition > 0:
			p.err = nil // it was added here
		case errors.Is(p.err, errRecreated), errors.Is(p.err, kerr.UnknownTopicOrPartition) && !p.topic.Mirror.Follows(l.ID):
			c.Difference = &Difference{c.TopicPartition, 0, p.err.Error(), !errors.Is(p.err, errRecreated)}
		case p.err != nil:
			err = cmp.Or(err, fmt.Errorf("partition %v: %w", c.TopicPartition, p.err))
		}
		c.Done = c.Difference != nil || p.err == nil && c.Comparison.Next >= c.Comparison.To
		progress = progress || c.Done || c.Comparison.Next > before[i].Comparison.Next
	}
	if progress { // the next call meets a lasting error again
		err = nil
	}
	return args.Cursors, err
}

func (s *session) verifyPairs(pairs []*pair, cursors []verifyCursor) {
	s.loadEnds(pairs)
	s.loadStarts(pairs)
	image, comparisons := s.env.Image(), map[*pair]*comparison{}
	for i, p := range pairs {
		c := &cursors[i]
		if c.Began == 0 && p.topic.Mirror.ReadOnly() {
			s.checkStarts(pairs[i:i+1], func(p *pair, lost bool) {
				if lost {
					p.fail(&divergence{p.sourceStart, fmt.Sprintf("the mirror starts at offset %d%s", p.start, wouldKeep)})
				}
			})
		}
		if c.Began == 0 && p.err == nil {
			c.Began, c.Comparison.To = s.env.Wall(), min(p.end, p.sourceStable)
			if final := finalStateOf(image, p.topic, p.mirror.Partition); final != nil {
				c.Comparison.To = min(c.Comparison.To, final.End)
			}
			if c.Last > 0 {
				c.Comparison.Next = max(c.Comparison.To-c.Last, 0)
			}
			c.Expired = p.deletedHere()
			c.Pending = int64(max(p.sourceEnd-max(c.Comparison.To, p.sourceStart), 0))
		}
		c.Comparison.strict = p.topic.Mirror.ReadOnly()
		comparisons[p] = &c.Comparison
	}
	s.compare(pairs, comparisons, s.env.Now().Add(verifyCallTime))
	s.loadEnds(pairs)
	for i, p := range pairs {
		switch c, final := comparisons[p], finalStateOf(image, p.topic, p.mirror.Partition); {
		case c.Next < c.To:
		case final != nil && p.sourceEnd > final.End:
			p.fail(&divergence{final.End, fmt.Sprintf("the topic was promoted here, but the source continues to offset %d", p.sourceEnd)})
		case p.end > p.sourceEnd && s.config(p).Mirrored:
			p.fail(&divergence{p.sourceEnd, fmt.Sprintf("the source ends here, and the mirror at offset %d", p.end)})
		case p.sourceStable > p.end && p.topic.Mirror.State != metadata.MirrorActive:
			p.fail(&divergence{p.end, fmt.Sprintf("the copy has ended, but the source continues to offset %d", p.sourceStable)})
		// Otherwise a later record, or a tombstone that was purged meanwhile, may have replaced an unmatched one.
		case max(p.end, p.sourceEnd) == c.To && int64(s.env.Wall()-cursors[i].Began) < s.config(p).DeleteRetentionMillis:
			p.fail(c.firstUnmatched())
		}
	}
}

// loadEnds reads the mirrors' high watermarks, and then the source's last stable offsets and log end offsets. In that
// order each is at most the next, unless the source has lost records.
func (s *session) loadEnds(pairs []*pair) {
	s.onMirror().list(pairs, queryHighWatermark, func(p *pair, o record.Offset) { p.end = o })
	s.onSource().list(pairs, queryStable, func(p *pair, o record.Offset) { p.sourceStable = o })
	s.onSource().logEnds(pairs, func(p *pair, o record.Offset) { p.sourceEnd = o })
}
