package offline

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"math/rand/v2"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/internal/remotelog"
	"github.com/pawlbroker/pawl/internal/storeclaim"
	"github.com/pawlbroker/pawl/storage/record"
)

// epochGap is added to the last known leader epoch of a recovered partition, since clients may know later ones.
const epochGap = 1000

// A remoteTopic is a topic of `pawl recover remote`.
type remoteTopic struct {
	Name        string             `json:"name"`
	Replication int                `json:"replication"`
	Configs     map[string]string  `json:"configs"`
	Partitions  []*remotePartition `json:"partitions"`

	id [16]byte
}

type remotePartition struct {
	Start record.Offset `json:"start"`
	End   record.Offset `json:"end"`
	Bytes int64         `json:"bytes"`
	// Missing counts the objects that the log needs and the store lacks, and Beyond those that do not continue it.
	Missing int `json:"missing_objects"`
	Beyond  int `json:"unused_objects"`

	epoch  record.LeaderEpoch
	log    *metadata.RemoteLog
	stored *remotelog.Listing
}

func surveyTopic(source objstore.Store, topic storeclaim.Topic) (*remoteTopic, error) {
	t := &remoteTopic{Name: topic.Name, Replication: topic.Replication, Configs: topic.Configs, id: topic.ID}
	for i := range topic.Partitions {
		log, err := topic.RemoteLog(i)
		p := &remotePartition{epoch: topic.Partitions[i].LeaderEpoch, log: log}
		if err == nil {
			err = p.survey(source)
		}
		if err != nil {
			return nil, fmt.Errorf("partition %d: %w", i, err)
		}
		t.Partitions = append(t.Partitions, p)
	}
	return t, nil
}

// survey applies to the catalog's log the deletions and uploads that followed it.
func (p *remotePartition) survey(source objstore.Store) (err error) {
	log, partition := p.log, remotelog.Partition{Topic: p.log.Topic, Partition: p.log.Index}
	if p.stored, err = partition.List(source, partition.Prefix()); err != nil {
		return err
	}
	first := log.End()
	for _, id := range p.stored.Within(log.Generation, 0, log.Start, math.MaxInt64) {
		first, p.epoch = min(first, id.Base), max(p.epoch, id.Epoch)
	}
	log.Start = max(log.Start, first)
	log.Objects = log.Objects[remotelog.Find(log.Objects, log.Start):]
	more, err := p.stored.Continuation(log.Generation, log.Start, log.Objects, math.MaxInt)
	if err != nil {
		return err
	}
	if log.Objects = append(log.Objects, more...); len(log.Objects) > 0 {
		log.Start = max(log.Start, log.Objects[0].Base)
	}
	leaves, _, err := p.stored.Expand(log.Objects, log.Start)
	p.Missing = len(slices.DeleteFunc(leaves, p.stored.Has))
	p.Beyond = len(p.stored.Within(log.Generation, 0, log.End(), math.MaxInt64))
	p.Start, p.End, p.Bytes = log.Start, log.End(), log.SizeBytes()
	return err
}

func (t *remoteTopic) describe(w io.Writer) {
	fmt.Fprintf(w, "%s: replication %d", t.Name, t.Replication)
	for _, name := range slices.Sorted(maps.Keys(t.Configs)) {
		fmt.Fprintf(w, ", %s=%s", name, t.Configs[name])
	}
	fmt.Fprintln(w)
	for i, p := range t.Partitions {
		fmt.Fprintf(w, "  partition %d: log start %d, log end %d, %d bytes\n", i, p.Start, p.End, p.Bytes)
		if p.Missing > 0 {
			fmt.Fprintf(w, "    missing or archived objects: %d; pawl cluster health will name their offsets\n", p.Missing)
		}
		if p.Beyond > 0 {
			fmt.Fprintf(w, "    later objects that do not continue the log, and are only kept: %d\n", p.Beyond)
		}
	}
}

// maxListed is the most objects of a partition in a request. prepareObjects moves more than that to a manifest.
const maxListed = metadata.MaxRemoteObjects / 2

func (t *remoteTopic) request(store objstore.StoreID) kmsg.CreateTopicsRequestTopic {
	req := kmsg.CreateTopicsRequestTopic{Topic: t.Name, NumPartitions: int32(len(t.Partitions)), ReplicationFactor: int16(t.Replication)}
	for name, value := range t.Configs {
		req.Configs = append(req.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: &value})
	}
	topic := storeclaim.Topic{ID: t.id}
	for _, p := range t.Partitions {
		objects := p.log.Objects[:min(len(p.log.Objects), maxListed)] // cuts only those of the plan's validation
		topic.Partitions = append(topic.Partitions, storeclaim.Partition{
			LeaderEpoch: p.epoch + epochGap, Generation: p.log.Generation, Start: p.log.Start, Objects: remotelog.AppendList(nil, objects),
		})
	}
	wire.SetTagBytes(&req.UnknownTags, wire.TagRemoteTopic, (&storeclaim.Catalog{Topics: []storeclaim.Topic{topic}}).Encode())
	wire.SetTag(&req.UnknownTags, wire.TagStoreID, int64(store))
	return req
}

// prepareObjects makes the cluster's store hold the topic's objects.
func (t *remoteTopic) prepareObjects(to objstore.Store) error {
	for _, p := range t.Partitions {
		for _, step := range []func(objstore.Store) error{p.copyObjects, p.dropProducers, p.shortenList} {
			if err := step(to); err != nil {
				return err
			}
		}
	}
	return nil
}

// copyObjects copies the objects that the destination lacks.
func (p *remotePartition) copyObjects(to objstore.Store) error {
	present, err := p.stored.List(to, p.stored.Prefix())
	if err != nil {
		return err
	}
	for _, id := range p.stored.IDs {
		size := p.stored.Size(id)
		if id.Generation < p.log.Generation || id.Next <= p.log.Start || present.Size(id) == size {
			continue
		}
		data, err := objstore.GetExact(p.stored.Store, p.stored.Key(id), 0, size)
		if err == nil {
			err = objstore.PutBytes(to, p.stored.Key(id), data)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (p *remotePartition) newID() remotelog.ID {
	return remotelog.ID{Generation: p.log.Generation, Epoch: p.epoch, Nonce: rand.Uint64() | 1}
}

// dropProducers replaces the last object by one without producer state, which the first leader would load. This
// cluster gives the same ids to other producers, and knows nothing of the transactions.
func (p *remotePartition) dropProducers(to objstore.Store) error {
	if len(p.log.Objects) == 0 {
		return nil
	}
	last := &p.log.Objects[len(p.log.Objects)-1]
	c, err := p.stored.Read(last.ID)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil
	} else if err != nil {
		return fmt.Errorf("%w; restore the object, or move it out of the store", err)
	}
	const chunkBytes = 4 << 20
	o, parts := remotelog.EncodeData(c.Partition, p.newID(), remotelog.Data{Batches: c.Batches, Aborted: c.Index.Aborted, AppendTime: last.Newest}, chunkBytes)
	*last = o
	return objstore.PutBytes(to, c.Partition.Key(o.ID), bytes.Join(parts, nil))
}

func (p *remotePartition) shortenList(to objstore.Store) error {
	objects := p.log.Objects
	if len(objects) <= maxListed {
		return nil
	}
	first, last := slices.IndexFunc(objects, func(o remotelog.Object) bool { return o.Level == 0 }), len(objects)-1
	manifest, data := remotelog.EncodeManifest(p.stored.Partition, p.newID(), objects[first:last])
	p.log.Objects = slices.Replace(objects, first, last, manifest)
	return objstore.PutBytes(to, p.stored.Key(manifest.ID), data)
}
