// Package remotetopic rebuilds a lost cluster's tiered topic from its catalog and objects, for pawl recover remote and
// the simulator.
package remotetopic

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
	"github.com/pawlbroker/pawl/broker/partition/tier/remotelog"
	"github.com/pawlbroker/pawl/broker/partition/tier/storeclaim"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/storage/record"
)

// epochGap is added to the last known leader epoch of a recovered partition, since clients may know later ones.
const epochGap = 1000

// A Topic is a topic to recover.
type Topic struct {
	Name        string            `json:"name"`
	Replication int               `json:"replication"`
	Configs     map[string]string `json:"configs"`
	Partitions  []*Partition      `json:"partitions"`

	// MaxListed is the most objects that Request lists for a partition. It is at least 2.
	MaxListed int `json:"-"`

	ID [16]byte `json:"-"`
}

// A Partition is the uploaded log of one of its partitions.
type Partition struct {
	Start record.Offset `json:"start"`
	End   record.Offset `json:"end"`
	Bytes int64         `json:"bytes"`
	// Missing counts the objects that the log needs and the store lacks, and Beyond those that do not continue it.
	Missing int `json:"missing_objects"`
	Beyond  int `json:"unused_objects"`

	epoch  record.LeaderEpoch
	log    *metadata.RemoteLog
	stored *remotelog.Listing
	leaves []remotelog.Object // of the surveyed log
}

// Probe returns an empty topic with an id, whose validation shows whether a cluster has deleted that id.
func Probe(id [16]byte, replication int) *Topic {
	return &Topic{
		Name: fmt.Sprintf("%x", id[:]), ID: id, Replication: replication,
		Configs:    map[string]string{"remote.storage.enable": "true", "cleanup.policy": "delete"},
		Partitions: []*Partition{{log: &metadata.RemoteLog{}}},
	}
}

// Survey finds the objects of a catalog's topic, and changes nothing. others are the topics of all catalogs.
func Survey(source objstore.Store, topic storeclaim.Topic, others ...storeclaim.Topic) (*Topic, error) {
	t := &Topic{Name: topic.Name, Replication: topic.Replication, Configs: topic.Configs, ID: topic.ID}
	t.MaxListed = min(max(maxRequestObjects/max(len(topic.Partitions), 1), 2), metadata.MaxRemoteObjects/2)
	for i := range topic.Partitions {
		log, err := topic.RemoteLog(i)
		p := &Partition{epoch: topic.Partitions[i].LeaderEpoch, log: log}
		if err == nil {
			err = p.survey(source, others)
		}
		if err != nil {
			return nil, fmt.Errorf("partition %d: %w", i, err)
		}
		t.Partitions = append(t.Partitions, p)
	}
	return t, nil
}

// survey applies to the catalog's log the deletions and uploads that followed it.
func (p *Partition) survey(source objstore.Store, others []storeclaim.Topic) (err error) {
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
	candidates, err := p.candidates(others)
	if err != nil {
		return err
	}
	more, err := candidates.Continuation(log.Generation, log.Start, log.Objects, math.MaxInt)
	if err != nil {
		return err
	}
	if log.Objects = append(log.Objects, more...); len(log.Objects) > 0 {
		log.Start = max(log.Start, log.Objects[0].Base)
	}
	p.leaves, _, err = p.stored.Expand(log.Objects, log.Start)
	p.Missing = len(slices.DeleteFunc(slices.Clone(p.leaves), p.stored.Has))
	p.Beyond = len(p.stored.Within(log.Generation, 0, log.End(), math.MaxInt64))
	p.Start, p.End, p.Bytes = log.Start, log.End(), log.SizeBytes()
	return err
}

// Describe prints the topic's part of the plan.
func (t *Topic) Describe(w io.Writer) {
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

// maxRequestObjects keeps a request, and its metadata records, well below their limits of 4 MiB.
const maxRequestObjects = 16 << 10

// Request returns the request that creates the topic. Before PrepareObjects, it serves only for validation.
func (t *Topic) Request(store objstore.StoreID) kmsg.CreateTopicsRequestTopic {
	req := kmsg.CreateTopicsRequestTopic{Topic: t.Name, NumPartitions: int32(len(t.Partitions)), ReplicationFactor: int16(t.Replication)}
	for _, name := range slices.Sorted(maps.Keys(t.Configs)) {
		req.Configs = append(req.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: name, Value: new(t.Configs[name])})
	}
	topic := storeclaim.Topic{ID: t.ID}
	for _, p := range t.Partitions {
		objects := p.log.Objects
		if len(objects) > t.MaxListed { // only before PrepareObjects
			objects = nil
		}
		topic.Partitions = append(topic.Partitions, storeclaim.Partition{
			LeaderEpoch: p.epoch + epochGap, Generation: p.log.Generation, Start: p.log.Start, Objects: remotelog.AppendList(nil, objects),
		})
	}
	wire.SetTagBytes(&req.UnknownTags, wire.TagRemoteTopic, (&storeclaim.Catalog{Topics: []storeclaim.Topic{topic}}).Encode())
	wire.SetTag(&req.UnknownTags, wire.TagStoreID, int64(store))
	return req
}

// PrepareObjects makes the cluster's store hold the topic's objects.
func (t *Topic) PrepareObjects(to objstore.Store, rng *rand.Rand) error {
	for _, p := range t.Partitions {
		if err := p.copyObjects(to); err != nil {
			return err
		}
		if err := p.dropProducers(to, rng); err != nil {
			return err
		}
		if err := p.shortenList(to, t.MaxListed, rng); err != nil {
			return err
		}
	}
	return nil
}

const corruptAdvice = "restore the object, or move it out of the store"

// copyObjects copies the objects that the destination lacks. It verifies those with the log's records, since nothing
// replaces a copy once the topic exists.
func (p *Partition) copyObjects(to objstore.Store) error {
	present, err := p.stored.List(to, p.stored.Prefix())
	if err != nil {
		return err
	}
	needed := map[remotelog.ID]bool{}
	for _, o := range p.leaves {
		needed[o.ID] = true
	}
	for _, id := range p.stored.IDs {
		size := p.stored.Size(id)
		if id.Generation < p.log.Generation || id.Next <= p.log.Start || present.Size(id) == size {
			continue
		}
		data, err := objstore.GetExact(p.stored.Store, p.stored.Key(id), 0, size)
		if errors.Is(err, objstore.ErrArchived) && p.Missing == 0 { // the log does not need it, as after a repair
			continue
		}
		if err == nil && needed[id] {
			if _, err = remotelog.Parse(data); err != nil {
				err = fmt.Errorf("%w: %s: %v; %s", objstore.ErrCorrupt, p.stored.Key(id), err, corruptAdvice)
			}
		}
		if err == nil {
			err = objstore.PutBytes(to, p.stored.Key(id), data)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (p *Partition) newID(rng *rand.Rand) remotelog.ID {
	return remotelog.ID{Generation: p.log.Generation, Epoch: p.epoch, Nonce: rng.Uint64() | 1}
}

// dropProducers replaces the last object by one without producer state, which the first leader would load. This
// cluster gives the same ids to other producers, and knows nothing of the transactions.
func (p *Partition) dropProducers(to objstore.Store, rng *rand.Rand) error {
	if len(p.log.Objects) == 0 {
		return nil
	}
	last := &p.log.Objects[len(p.log.Objects)-1]
	c, err := p.stored.Read(last.ID)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil
	} else if err != nil {
		return fmt.Errorf("%w; %s", err, corruptAdvice)
	}
	const chunkBytes = 4 << 20
	o, parts := remotelog.EncodeData(c.Partition, p.newID(rng), remotelog.Data{Batches: c.Batches, Aborted: c.Index.Aborted, AppendTime: last.Newest}, chunkBytes)
	*last = o
	return objstore.PutBytes(to, c.Partition.Key(o.ID), bytes.Join(parts, nil))
}

// shortenList moves objects into manifests, level by level, until the list is within a limit of at least 2. The last
// object stays, since a log ends with a data object.
func (p *Partition) shortenList(to objstore.Store, limit int, rng *rand.Rand) error {
	for len(p.log.Objects) > limit {
		objects, last := p.log.Objects, len(p.log.Objects)-1
		first := slices.IndexFunc(objects, func(o remotelog.Object) bool { return o.Level == objects[last-1].Level })
		manifest, data := remotelog.EncodeManifest(p.stored.Partition, p.newID(rng), objects[first:last])
		if err := objstore.PutBytes(to, p.stored.Key(manifest.ID), data); err != nil {
			return err
		}
		p.log.Objects = slices.Replace(objects, first, last, manifest)
	}
	return nil
}
