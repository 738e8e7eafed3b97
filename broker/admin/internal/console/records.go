package console

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/admin/internal/access"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// This file has the endpoints that browse a topic's records. A page scans each selected partition and
// merges the results by timestamp.

// Limits of one call for records.
const (
	maxScanPartitions = 256
	maxScanBytes      = 64 << 20  // shared by the partitions
	maxCandidates     = 1024      // records held before the partitions are merged
	fetchBytes        = 256 << 10 // of one Fetch request
	previewBytes      = 4 << 10   // of a key, a value, and all headers, in a list
	detailBytes       = 1 << 20   // likewise, for a single record
)

type recordPage struct {
	Records []recordView `json:"records"`
	// Start and End are cursors that delimit the offsets which this page covers.
	Start string `json:"start"`
	End   string `json:"end"`
	// More reports that the range has offsets left in the requested order.
	More bool `json:"more"`
}

// cursor is an offset for each of some partitions, written as 0:15,1:7.
type cursor map[int32]int64

func parseCursor(text string) (cursor, error) {
	c := cursor{}
	if text == "" {
		return c, nil
	}
	for pair := range strings.SplitSeq(text, ",") {
		left, right, _ := strings.Cut(pair, ":")
		// The bit sizes admit exactly the non-negative values of int32 and int64.
		partition, err1 := strconv.ParseUint(left, 10, 31)
		offset, err2 := strconv.ParseUint(right, 10, 63)
		if err1 != nil || err2 != nil || len(c) == maxScanPartitions {
			return nil, fmt.Errorf("want at most %d partition:offset pairs, separated by commas", maxScanPartitions)
		}
		c[int32(partition)] = int64(offset)
	}
	return c, nil
}

func (c cursor) String() string {
	var pairs []string
	for _, partition := range slices.Sorted(maps.Keys(c)) {
		pairs = append(pairs, fmt.Sprintf("%d:%d", partition, c[partition]))
	}
	return strings.Join(pairs, ",")
}

func (q *query) cursor(name string) cursor {
	c, err := parseCursor(q.Get(name))
	if err != nil {
		q.reject("%s: %v", name, err)
	}
	return c
}

// recordQuery selects the newest or oldest records of a range of offsets.
type recordQuery struct {
	partitions   []*metadata.Partition
	newest       bool
	limit        int
	offset, time int64 // lower bounds; time is -1 if not given
	// after and before bound each partition's range: after includes its offsets, and before does not.
	after, before cursor
	isolation     int8
}

// readableTopic returns the topic in the URL path, if the caller may read its records.
func readableTopic(r *request) (*metadata.Topic, error) {
	if err := r.caller.RequireRecords(); err != nil {
		return nil, err
	}
	return r.topic(read)
}

// parseRecordQuery reads the query parameters. The arguments of r.query.int are the name, the default, the
// minimum and the maximum. A default of -1 marks a parameter that was not given.
func parseRecordQuery(r *request, t *metadata.Topic) (recordQuery, error) {
	q := recordQuery{
		partitions: slices.Collect(r.image.Partitions(t.ID)),
		newest:     r.query.choice("order", "newest", "oldest") == "newest",
		limit:      int(r.query.int("limit", defaultPageSize, 1, maxPageSize)),
		offset:     r.query.int("offset", 0, 0, math.MaxInt64),
		time:       r.query.int("time", -1, 0, math.MaxInt64),
		after:      r.query.cursor("after"),
		before:     r.query.cursor("before"),
	}
	if r.query.bool("committed") {
		q.isolation = readCommitted
	}
	if i := r.query.int("partition", -1, 0, int64(t.Partitions)-1); i >= 0 {
		q.partitions = q.partitions[i : i+1]
	} else if len(q.partitions) > maxScanPartitions {
		q.partitions = q.partitions[:maxScanPartitions]
		r.warn("only the first %d partitions are read together; select a partition to see the others", maxScanPartitions)
	}
	return q, r.query.err
}

// scans returns a scan of the selected range of each partition. It skips a partition whose leader did not
// return its offsets.
func (q recordQuery) scans(r *request) (scans []*scan, err error) {
	starts, ends := listOffsets(r, q.partitions, earliest, q.isolation), listOffsets(r, q.partitions, latest, q.isolation)
	if q.time >= 0 {
		starts = listOffsets(r, q.partitions, q.time, q.isolation)
	}
	for _, p := range q.partitions {
		start, hasStart := starts[p]
		end, hasEnd := ends[p]
		if !hasStart || !hasEnd {
			continue
		}
		// With several partitions, an offset beyond the end of one only makes that range empty.
		if len(q.partitions) == 1 && q.offset > end {
			return nil, access.Errorf(http.StatusBadRequest, "offset %d is out of range: partition %d ends at %d", q.offset, p.Index, end)
		}
		if start < 0 {
			start = end // no record is as late as q.time
		}
		if before, ok := q.before[p.Index]; ok {
			end = min(end, before)
		}
		// The range starts at the highest of the lower bounds, and is empty if that is beyond its end.
		scans = append(scans, &scan{partition: p.Index, fetch: fetcher(r, p, q.isolation), from: min(end, max(start, q.offset, q.after[p.Index])), to: end,
			newest: q.newest, contains: []byte(r.query.Get("contains")), fieldBytes: previewBytes})
	}
	return scans, nil
}

// listRecords returns one page of records. For the next page, the client passes Start as "before" if the
// order is newest first, and otherwise End as "after".
func listRecords(r *request) (any, error) {
	t, err := readableTopic(r)
	if err != nil {
		return nil, err
	}
	q, err := parseRecordQuery(r, t)
	if err != nil {
		return nil, err
	}
	scans, err := q.scans(r)
	if err != nil {
		return nil, err
	}
	// The partitions that have offsets to scan share the limits on records and bytes equally.
	nonEmpty := slices.DeleteFunc(slices.Clone(scans), func(s *scan) bool { return s.from == s.to })
	for _, s := range nonEmpty {
		if err := s.run(min(q.limit, maxCandidates/len(nonEmpty)), maxScanBytes/len(nonEmpty)); err != nil {
			r.warn("partition %d: %v", s.partition, err)
		}
	}
	result := recordPage{Records: merge(scans, q.limit)}
	start, end := q.before, q.after // an unavailable partition keeps its position
	for _, s := range scans {
		// The page covers the offsets that were scanned and whose matching records are all on the page.
		from, to := s.covered()
		start[s.partition], end[s.partition] = from, to
		result.More = result.More || to-from < s.to-s.from
	}
	result.Start, result.End = start.String(), end.String()
	return result, nil
}

// getRecord returns the record at one offset, with more of its key, value and headers than a list shows.
func getRecord(r *request) (any, error) {
	t, err := readableTopic(r)
	if err != nil {
		return nil, err
	}
	notFound := access.Errorf(http.StatusNotFound, "topic %s has no record at partition %q, offset %q", t.Name, r.path("partition"), r.path("offset"))
	index, err1 := strconv.ParseUint(r.path("partition"), 10, 31)
	offset, err2 := strconv.ParseUint(r.path("offset"), 10, 62) // 62 bits, so that offset+1 cannot overflow
	p, ok := r.image.Partition(t.ID, int32(index))
	if err1 != nil || err2 != nil || !ok {
		return nil, notFound
	}
	s := scan{partition: p.Index, fetch: fetcher(r, p, readUncommitted), from: int64(offset), to: int64(offset) + 1, fieldBytes: detailBytes}
	if err := s.run(1, maxScanBytes); err != nil && !errors.Is(err, kerr.OffsetOutOfRange) {
		return nil, err
	}
	if len(s.records) == 0 {
		return nil, notFound
	}
	return s.records[0], nil
}

// fetcher fetches from the partition's leader, without a session and without waiting.
func fetcher(r *request, p *metadata.Partition, isolation int8) fetchFunc {
	return func(offset int64) (*kmsg.FetchResponseTopicPartition, error) {
		entry := kmsg.NewFetchRequestTopicPartition()
		entry.Partition, entry.FetchOffset, entry.PartitionMaxBytes = p.Index, offset, fetchBytes
		req := kmsg.NewPtrFetchRequest()
		req.IsolationLevel = isolation
		req.Topics = []kmsg.FetchRequestTopic{{Topic: r.topicName(p.Topic), TopicID: p.Topic, Partitions: []kmsg.FetchRequestTopicPartition{entry}}}
		resp, ok := sendTo[*kmsg.FetchResponse](r, p.Leader, req)
		if !ok || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
			return nil, errors.New("the leader is not available")
		}
		data := &resp.Topics[0].Partitions[0]
		return data, kerr.ErrorForCode(data.ErrorCode)
	}
}
