// Package linkwire defines the tagged fields (KIP-482) by which cluster links extend Kafka's requests.
// broker/link/DESIGN.md explains their use.
package linkwire

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	fenceTag = 10140 + iota
	positionTag
	sourceTag
	changeTag
	callTag
	secretTag
)

func lookup(tags *kmsg.Tags, key uint32) (value []byte, ok bool) {
	if tags == nil || tags.Len() == 0 {
		return nil, false
	}
	tags.Each(func(k uint32, v []byte) {
		if k == key {
			value, ok = v, true
		}
	})
	return value, ok
}

// Fence marks a request as a link's. It needs Alter on the cluster.
type Fence struct {
	Link  metadata.LinkID
	Epoch int64
}

// FenceFor returns the fence that holds until the link's next change.
func FenceFor(l *metadata.Link) Fence { return Fence{l.ID, l.Epoch} }

// fenceTags returns the tags of a request that can have a fence, and otherwise nil.
func fenceTags(req kmsg.Request) *kmsg.Tags {
	switch r := req.(type) {
	case *kmsg.ProduceRequest:
		return &r.UnknownTags
	case *kmsg.DeleteRecordsRequest:
		return &r.UnknownTags
	case *kmsg.CreateTopicsRequest:
		return &r.UnknownTags
	case *kmsg.CreatePartitionsRequest:
		return &r.UnknownTags
	case *kmsg.IncrementalAlterConfigsRequest:
		return &r.UnknownTags
	case *kmsg.CreateACLsRequest:
		return &r.UnknownTags
	case *kmsg.DeleteACLsRequest:
		return &r.UnknownTags
	case *kmsg.AlterClientQuotasRequest:
		return &r.UnknownTags
	case *kmsg.OffsetCommitRequest:
		return &r.UnknownTags
	case *kmsg.AlterShareGroupOffsetsRequest:
		return &r.UnknownTags
	case *kmsg.DescribeClusterRequest: // carries the requests to the schema registry
		return &r.UnknownTags
	}
	return nil
}

// Set adds the fence to a request by which a link changes the cluster, and leaves any other request alone.
func (f Fence) Set(req kmsg.Request) {
	if tags := fenceTags(req); tags != nil {
		tags.Set(fenceTag, kbin.AppendInt64(kbin.AppendInt64(nil, int64(f.Link)), f.Epoch))
	}
}

// FenceOf returns a request's fence. A malformed one matches no link.
func FenceOf(req kmsg.Request) (Fence, bool) {
	value, ok := lookup(fenceTags(req), fenceTag)
	if len(value) != 16 {
		return Fence{}, ok
	}
	r := kbin.Reader{Src: value}
	return Fence{metadata.LinkID(r.Int64()), r.Int64()}, true
}

// Check returns an error unless the link is active and has the fence's epoch.
func (f Fence) Check(image metadata.Image) error {
	l, err := f.ActiveLink(image)
	if err == nil && l.Epoch != f.Epoch {
		return fenced("link %s has epoch %d, not %d", l.Name, l.Epoch, f.Epoch)
	}
	return err
}

// CheckTopic returns an error unless t is an active mirror of the link.
func (f Fence) CheckTopic(t *metadata.Topic) error {
	if !t.Mirror.Follows(f.Link) {
		return fenced("the link does not mirror topic %s", t.Name)
	}
	return nil
}

// CheckPosition returns an error unless the link may change a partition. The position takes the place of the link's
// epoch, so that a new epoch does not interrupt the copying of records.
func (f Fence) CheckPosition(image metadata.Image, index int32, at Position) error {
	if _, err := f.ActiveLink(image); err != nil {
		return err
	}
	t, live := image.LiveTopicByID(at.Topic)
	p, exists := image.Partition(at.Topic, index)
	if !live || !exists {
		return metadata.ErrUnknownTopicID
	}
	if current := PositionFor(image, p); at != current {
		return fenced("%s-%d has leader epoch %d and checkpoint %d", t.Name, index, current.LeaderEpoch, current.Version)
	}
	return f.CheckTopic(t)
}

// ActiveLink returns the link if it is active, in any epoch.
func (f Fence) ActiveLink(image metadata.Image) (*metadata.Link, error) {
	l, ok := image.LinkByID(f.Link)
	switch {
	case !ok:
		return nil, fenced("no link has id %d", f.Link)
	case l.State != metadata.LinkActive:
		return nil, fenced("link %s is %s", l.Name, l.State)
	}
	return l, nil
}

func fenced(format string, args ...any) error {
	return fmt.Errorf("%w: %s", metadata.ErrFencedLeaderEpoch, fmt.Sprintf(format, args...))
}

// Position is the state of a mirror's partition on which a change relies.
type Position struct {
	Topic       metadata.TopicID
	LeaderEpoch record.LeaderEpoch // on the destination
	Version     int64              // of the partition's metadata.MirrorCheckpoint
}

// PositionFor returns a partition's position in an image.
func PositionFor(image metadata.Image, p *metadata.Partition) Position {
	return Position{p.Topic, p.LeaderEpoch, image.MirrorCheckpoint(p.Topic, p.Index).Version}
}

// Set adds p to the tags of a partition in a fenced Produce or DeleteRecords request.
func (p Position) Set(tags *kmsg.Tags) {
	tags.Set(positionTag, kbin.AppendInt64(kbin.AppendInt32(p.Topic[:], int32(p.LeaderEpoch)), p.Version))
}

// PositionOf returns what Position.Set has stored. A missing or malformed position matches no partition.
func PositionOf(tags *kmsg.Tags) Position {
	value, _ := lookup(tags, positionTag)
	if len(value) != 16+4+8 {
		return Position{}
	}
	r := kbin.Reader{Src: value}
	return Position{r.Uuid(), record.LeaderEpoch(r.Int32()), r.Int64()}
}

// SetSource adds a topic's id on the source to its tags in a fenced CreateTopics request.
func SetSource(tags *kmsg.Tags, id metadata.TopicID) { tags.Set(sourceTag, id[:]) }

// SourceOf returns what SetSource has stored, or zero.
func SourceOf(tags *kmsg.Tags) (id metadata.TopicID) {
	value, _ := lookup(tags, sourceTag)
	copy(id[:], value)
	return id
}
