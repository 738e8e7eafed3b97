package sharestate

// This file routes requests. Each of the coordinator's APIs names a group, its topics and their partitions,
// and each partition may belong to another shard. A request is therefore split into one for each partition.

import (
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire/api"
	"github.com/pawlbroker/pawl/internal/assert"
)

// handler is the implementation of one API. serve handles a request for one partition. If it returns an
// error, the request gets the API's error response.
type handler struct {
	route coordination.Route
	serve func(*shard, kmsg.Request, eventTime) (kmsg.Response, error)
}

// handlers is filled by the file of each API.
var handlers api.Registry[handler]

func handlerOf(req kmsg.Request) handler {
	h, ok := handlers.Lookup(req)
	assert.That(ok, "sharestate: request has no handler")
	return h
}

// requestLayout locates the fields of one type of request, whose entries have the types T for a topic and P
// for a partition.
type requestLayout[Req, T, P any] struct {
	topics     func(*Req) (group string, topics *[]T)
	partitions func(*T) (metadata.TopicID, *[]P)
	index      func(*P) int32
}

// requestPointer is *Req, which unlike Req has the methods of a request.
type requestPointer[Req any] interface {
	*Req
	kmsg.Request
}

// register adds an API. serve handles one partition's entry of a request. merge appends the response for one partition
// to that of the whole request.
func register[Req, T, P any, ReqPtr requestPointer[Req], Resp kmsg.Response](
	serve func(*shard, ReqPtr, Key, *P, eventTime) (kmsg.Response, error),
	layout requestLayout[Req, T, P],
	merge func(whole, part Resp),
) {
	route := &coordination.Routing[ReqPtr, Resp]{
		Key: func(req ReqPtr) (string, error) {
			k, _, err := layout.onlyPartition(req)
			return k.String(), err
		},
		Split: func(req ReqPtr) (parts []ReqPtr) {
			for _, part := range layout.split(req) {
				parts = append(parts, part)
			}
			return parts
		},
		Merge: merge,
	}
	servePartition := func(s *shard, body kmsg.Request, at eventTime) (kmsg.Response, error) {
		req := body.(ReqPtr)
		k, entry, _ := layout.onlyPartition(req) // route.Key has succeeded
		return serve(s, req, k, entry, at)
	}
	//pawl:allow global only init functions register handlers
	handlers.Register(api.KeyOf[ReqPtr](), handler{route: route, serve: servePartition})
}

// maxKeyBytesPerRequest bounds the time to hash the keys of a request, each of which repeats the group id.
const maxKeyBytesPerRequest = 64 << 20

// validate makes the checks that apply to the whole request.
func (l requestLayout[Req, T, P]) validate(req *Req) error {
	group, topics := l.topics(req)
	count := 0
	for i := range *topics {
		_, partitions := l.partitions(&(*topics)[i])
		count += len(*partitions)
	}
	if group == "" || len(group) > math.MaxInt16 || count == 0 || count > maxKeyBytesPerRequest/len(group) {
		return fmt.Errorf("%w: %d partitions and a group id of %d bytes", metadata.ErrInvalidRequest, count, len(group))
	}
	return nil
}

// split returns one request for each partition. It returns an invalid request whole, for onlyPartition to
// reject.
func (l requestLayout[Req, T, P]) split(req *Req) (parts []*Req) {
	if l.validate(req) != nil {
		return []*Req{req}
	}
	_, topics := l.topics(req)
	for i := range *topics {
		onePartition := coordination.SplitBy(&(*topics)[i], func(t *T) *[]P {
			_, partitions := l.partitions(t)
			return partitions
		})
		for _, topic := range onePartition {
			part := *req
			_, partTopics := l.topics(&part)
			*partTopics = []T{*topic}
			parts = append(parts, &part)
		}
	}
	return parts
}

// onlyPartition returns the key and the entry of a request for a single partition. The request may also have
// topics without partitions.
func (l requestLayout[Req, T, P]) onlyPartition(req *Req) (k Key, entry *P, err error) {
	if err := l.validate(req); err != nil {
		return Key{}, nil, err
	}
	group, topics := l.topics(req)
	for i := range *topics {
		if id, partitions := l.partitions(&(*topics)[i]); len(*partitions) > 0 {
			entry = &(*partitions)[0]
			k = Key{group, id, l.index(entry)}
		}
	}
	if k.Partition < 0 {
		return Key{}, nil, fmt.Errorf("%w: partition %d", metadata.ErrInvalidRequest, k.Partition)
	}
	return k, entry, nil
}

// mergeTopics appends the one topic of part to whole, or only its partitions if whole ends with that topic.
func mergeTopics[T, P any](whole, part []T, partitions func(*T) (metadata.TopicID, *[]P)) []T {
	if len(whole) > 0 {
		lastID, last := partitions(&whole[len(whole)-1])
		if id, added := partitions(&part[0]); id == lastID {
			*last = append(*last, *added...)
			return whole
		}
	}
	return append(whole, part...)
}
