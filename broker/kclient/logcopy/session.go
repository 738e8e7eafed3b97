package logcopy

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/kclient"
)

// maxUnconfirmed is how long a session leaves its idle partitions without a result. It then makes a full fetch.
const maxUnconfirmed = time.Second

// Session is a fetch session (KIP-227) with one leader, in which requests and responses have only the partitions that have
// changed. The zero value has not begun. One fetch at a time may use it.
type Session struct {
	id      int32
	epoch   int32 // of the next request, which is a full fetch if this is 0
	entries map[kclient.TopicPartition]*sessionEntry
	// ordered has the entry of each position of the latest request. The next one usually has the same, which spares a lookup.
	ordered []*sessionEntry
	// unconfirmedSince is when the responses began to leave some partition without a result, or 0.
	unconfirmedSince clock.Instant
}

// sessionEntry is a partition as the leader knows it.
type sessionEntry struct {
	position Position
	// unchanged is the result if a response omits the partition. It is nil until one has reported it without an error.
	unchanged *Fetched
	epoch     int32 // of the latest request for which the caller has given the position
}

// fetch is Fetch. It repeats a request once if the leader no longer has the session.
func (s *Session) fetch(c *kclient.Client, options FetchOptions, positions []Position) ([]*Fetched, time.Duration, error) {
	if s.unconfirmedSince != 0 && c.Runtime.Now().Sub(s.unconfirmedSince) > maxUnconfirmed {
		s.epoch = 0
	}
	req := s.request(options, positions)
	resp, err := kclient.Send[*kmsg.FetchResponse](c, positions[0].Leader, req)
	if err != nil {
		s.epoch = 0
		return nil, 0, err
	}
	if s.id = resp.SessionID; s.id == 0 || resp.ErrorCode != 0 {
		s.epoch = 0
	} else {
		s.epoch = s.epoch%math.MaxInt32 + 1
	}
	switch resp.ErrorCode {
	case kerr.FetchSessionIDNotFound.Code, kerr.InvalidFetchSessionEpoch.Code, kerr.FetchSessionTopicIDError.Code:
		if req.SessionEpoch != 0 {
			return s.fetch(c, options, positions)
		}
	}
	fetched, throttle, err := results(resp, positions)

	// A leader may also omit a partition that has changed, if the response is throttled or has no more room.
	omitsOnlyUnchanged := err == nil && throttle == 0 && recordBytes(fetched) < int64(options.MaxBytes)
	for i, p := range fetched {
		switch e := s.ordered[i]; {
		case p == nil && omitsOnlyUnchanged:
			fetched[i] = e.unchanged
		case p == nil:
		case p.ErrorCode != 0:
			e.unchanged = nil
		default:
			e.unchanged = new(kmsg.NewFetchResponseTopicPartition())
			e.unchanged.Partition, e.unchanged.LogStartOffset = p.Partition, p.LogStartOffset
			e.unchanged.HighWatermark, e.unchanged.LastStableOffset = p.HighWatermark, p.LastStableOffset
		}
	}
	if !slices.Contains(fetched, nil) {
		s.unconfirmedSince = 0
	} else if s.unconfirmedSince == 0 {
		s.unconfirmedSince = c.Runtime.Now()
	}
	return fetched, throttle, err
}

// request returns the next request. A change of only the size limits is not sent, since it would name every idle partition.
// Those get the new limits once they have had records.
func (s *Session) request(options FetchOptions, positions []Position) *kmsg.FetchRequest {
	if s.epoch == 0 {
		s.entries, s.ordered = make(map[kclient.TopicPartition]*sessionEntry, len(positions)), nil
	}
	ordered := make([]*sessionEntry, len(positions))
	var changed []Position
	for i, at := range positions {
		var e *sessionEntry
		// The transport chooses the version by whether the topics have ids, so every request names the first partition.
		if i > 0 && i < len(s.ordered) && s.ordered[i].position == at {
			e = s.ordered[i]
		} else if e = s.entries[at.TopicPartition]; e == nil {
			e, changed = &sessionEntry{position: at}, append(changed, at)
			s.entries[at.TopicPartition] = e
		} else if e.position.TopicID != at.TopicID { // the topic has been created again
			s.epoch = 0
			return s.request(options, positions)
		} else if e.position != at || i == 0 {
			e.position, changed = at, append(changed, at)
		}
		e.epoch, ordered[i] = s.epoch, e
	}
	s.ordered = ordered
	req := newRequest(options, changed)
	req.SessionID, req.SessionEpoch = s.id, s.epoch
	if len(s.entries) > len(positions) {
		req.ForgottenTopics = s.forgetUnwanted()
	}
	return req
}

func (s *Session) forgetUnwanted() (topics []kmsg.FetchRequestForgottenTopic) {
	var routes []kclient.Route
	maps.DeleteFunc(s.entries, func(_ kclient.TopicPartition, e *sessionEntry) bool {
		if e.epoch != s.epoch {
			routes = append(routes, e.position.Route)
		}
		return e.epoch != s.epoch
	})
	slices.SortStableFunc(routes, func(a, b kclient.Route) int { return a.Compare(b.TopicPartition) })
	for _, topic := range kclient.GroupBy(routes, func(r kclient.Route) string { return r.Topic }) {
		t := kmsg.FetchRequestForgottenTopic{Topic: topic[0].Topic, TopicID: topic[0].TopicID}
		for _, r := range topic {
			t.Partitions = append(t.Partitions, r.Partition)
		}
		topics = append(topics, t)
	}
	return topics
}
