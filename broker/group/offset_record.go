package group

import (
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// The values of committed offsets. Version 4 has the topic's id as Kafka's tag 0. When
// an offset expires because its client said so is a field of version 1 alone, which
// cannot have the id; so that neither is lost it is a tag of pawl's own, that others
// ignore. Versions 0 to 4 are read.
//
// Source: OffsetCommitValue.json.
const (
	offsetVersion = 4
	tagExpires    = wire.FirstTag
)

func encodeOffsetKey(k offsetOf) []byte {
	key := kmsg.OffsetCommitKey{Version: offsetKey, Group: k.group, Topic: k.topic, Partition: k.partition}
	return key.AppendTo(make([]byte, 0, 2+2+len(k.group)+2+len(k.topic)+4))
}

func isOffsetKey(b []byte) bool { return len(b) >= 2 && binary.BigEndian.Uint16(b) <= offsetKey }

// decodeOffsetKey returns a key whose strings share memory with b. Clone them to keep them.
func decodeOffsetKey(b []byte) (offsetOf, error) {
	var k kmsg.OffsetCommitKey
	if err := k.UnsafeReadFrom(b); err != nil {
		return offsetOf{}, fmt.Errorf("%w: %w", errMalformed, err)
	}
	return offsetOf{k.Group, k.Topic, k.Partition}, nil
}

func encodeOffset(c *committed) []byte {
	v := kmsg.OffsetCommitValue{
		Version: offsetVersion, Offset: int64(c.offset), LeaderEpoch: int32(c.epoch),
		Metadata: c.metadata, CommitTimestamp: int64(c.at), TopicID: c.topic,
	}
	if c.expires != record.NoTimestamp {
		wire.SetTag(&v.UnknownTags, tagExpires, int64(c.expires))
	}
	return v.AppendTo(make([]byte, 0, 64+len(c.metadata)))
}

// decodeOffset decodes a value, all but the partition's index.
func decodeOffset(b []byte) (committed, error) {
	v := kmsg.NewOffsetCommitValue()
	if err := v.ReadFrom(b); err != nil {
		return committed{}, fmt.Errorf("%w: committed offset: %w", errMalformed, err)
	}
	if v.Version < 0 || v.Version > offsetVersion {
		return committed{}, fmt.Errorf("%w: committed offset of version %d", errUnknownKey, v.Version)
	}
	c := committed{
		topic: metadata.TopicID(v.TopicID), offset: record.Offset(v.Offset), epoch: record.NoEpoch,
		metadata: v.Metadata, at: record.Timestamp(v.CommitTimestamp), expires: record.NoTimestamp,
	}
	if v.Version >= 3 {
		c.epoch = record.LeaderEpoch(v.LeaderEpoch)
	}
	if v.Version == 1 && v.ExpireTimestamp >= 0 {
		c.expires = record.Timestamp(v.ExpireTimestamp)
	}
	if at, ok := wire.GetTag(&v.UnknownTags, tagExpires); ok && at >= 0 {
		c.expires = record.Timestamp(at)
	}
	return c, nil
}
