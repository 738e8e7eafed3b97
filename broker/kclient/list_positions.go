package kclient

// This file asks a leader how far the groups without a commit have read its partitions.

import (
	"encoding/binary"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/monitor/grouplag"
)

// FetchOffsets says how far groups without a commit have read a partition.
type FetchOffsets map[grouplag.Reader]int64

// Of returns grouplag.Unknown if the leader has not reported on the reader, as Kafka and pawl up to 0.8.0 never do.
func (f FetchOffsets) Of(r grouplag.Reader) int64 {
	if offset, ok := f[r]; ok {
		return offset
	}
	return grouplag.Unknown
}

type partitionReader struct {
	route *Route
	grouplag.Reader
}

// listWithPositions is listAtLeader for any number of readers. The first request has the offsets and the readers with a
// member, so stopped groups can neither delay nor displace those. If a later one fails, the remaining positions are unknown.
func (c *Client) listWithPositions(routes []Route, query OffsetQuery) (map[TopicPartition]ListedOffset, error) {
	var members, stopped []partitionReader
	for i := range routes {
		for _, reader := range query.Readers[routes[i].TopicPartition] {
			if reader.Consumer != 0 {
				members = append(members, partitionReader{&routes[i], reader})
			} else {
				stopped = append(stopped, partitionReader{&routes[i], reader})
			}
		}
	}
	first := min(len(members), grouplag.MaxReaders)
	_, query.Readers = readersByPartition(members[:first])
	listed, err := c.listAtLeader(routes, query)

	// A position matters only in a log that has had records.
	rest := slices.DeleteFunc(append(members[first:], stopped...), func(r partitionReader) bool { return listed[r.route.TopicPartition].Offset <= 0 })
	for readers := range slices.Chunk(rest, grouplag.MaxReaders) {
		routes, query.Readers = readersByPartition(readers)
		later, err := c.listAtLeader(routes, query)
		if err != nil {
			break
		}
		for _, r := range readers {
			o := listed[r.route.TopicPartition]
			position := later[r.route.TopicPartition].Fetched.Of(r.Reader)
			// A stopped group's position gives only a lower bound of its lag, which must not be 0.
			if position == grouplag.Unknown || r.Consumer == 0 && position >= o.Offset {
				continue
			}
			if o.Fetched == nil {
				o.Fetched = FetchOffsets{}
				listed[r.route.TopicPartition] = o
			}
			o.Fetched[r.Reader] = position
		}
	}
	return listed, err
}

func readersByPartition(all []partitionReader) (routes []Route, readers map[TopicPartition][]grouplag.Reader) {
	readers = map[TopicPartition][]grouplag.Reader{}
	for _, r := range all {
		tp := r.route.TopicPartition
		if readers[tp] == nil {
			routes = append(routes, *r.route)
		}
		readers[tp] = append(readers[tp], r.Reader)
	}
	return routes, readers
}

func writeReaders(tags *kmsg.Tags, readers []grouplag.Reader) {
	var consumers, groups []byte
	for _, r := range readers {
		consumers = binary.BigEndian.AppendUint64(consumers, uint64(r.Consumer))
		groups = binary.BigEndian.AppendUint64(groups, uint64(r.Group))
	}
	tags.Set(grouplag.Tag, consumers)
	tags.Set(grouplag.GroupsTag, groups)
}

func readFetchOffsets(tags *kmsg.Tags, readers []grouplag.Reader) (offsets FetchOffsets) {
	tags.Each(func(key uint32, value []byte) {
		if key == grouplag.Tag {
			offsets = FetchOffsets{}
			for i := range min(len(readers), len(value)/8) {
				offsets[readers[i]] = int64(binary.BigEndian.Uint64(value[8*i:]))
			}
		}
	})
	return offsets
}
