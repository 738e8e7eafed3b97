package storeclaim

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/tier/remotelog"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/storage/record"
)

const catalogMagic = "PAWLCAT1"

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// A Catalog is the content of a claim.
type Catalog struct {
	Written record.Timestamp `json:"written"`
	// LeaseMillis is the time within which a running cluster writes its claim again.
	LeaseMillis int64   `json:"leaseMs"`
	Topics      []Topic `json:"topics"`
}

// Topic describes a tiered topic.
type Topic struct {
	ID          [16]byte          `json:"id"`
	Name        string            `json:"name"`
	Replication int               `json:"replication"`
	Configs     map[string]string `json:"configs"`
	Partitions  []Partition       `json:"partitions"`
}

// Partition describes a partition of a Topic, like its metadata.RemoteLog.
type Partition struct {
	LeaderEpoch record.LeaderEpoch `json:"leaderEpoch"`
	Generation  int32              `json:"generation"`
	Start       record.Offset      `json:"start"`
	Objects     []byte             `json:"objects"` // as remotelog.AppendList encodes them
}

// TopicsOf describes the tiered topics of an image. Their settings include the total retention that is in effect,
// even if it is the broker's default or is held by the trash, so that another cluster deletes nothing more.
func TopicsOf(image metadata.Image, broker metadata.BrokerConfig) (topics []Topic) {
	for t := range image.Topics() {
		if !t.Tiered() {
			continue
		}
		cfg := t.Config(broker)
		topic := Topic{ID: t.ID, Name: t.Name, Configs: map[string]string{
			"retention.ms": fmt.Sprint(cfg.RetentionMillis), "retention.bytes": fmt.Sprint(cfg.RetentionBytes),
		}}
		for _, c := range t.Configs {
			// Without uploads, the local retention must equal the total one.
			followsTotal := cfg.Tiering.CopyDisabled && strings.HasPrefix(c.Name, "local.retention.")
			if _, set := topic.Configs[c.Name]; !set && !followsTotal {
				topic.Configs[c.Name] = c.Value
			}
		}
		// A default policy without delete suspends the retention, and the recovering cluster may have another default.
		if _, set := topic.Configs["cleanup.policy"]; !set && !metadata.TypedTopicConfig(t.Configs, broker).Delete {
			topic.Configs["cleanup.policy"] = ""
		}
		for p := range image.Partitions(t.ID) {
			log := cmp.Or(image.RemoteLog(t.ID, p.Index), &metadata.RemoteLog{})
			topic.Replication = len(p.Replicas) - len(p.Removing)
			topic.Partitions = append(topic.Partitions, Partition{p.LeaderEpoch, log.Generation, log.Start, remotelog.AppendList(nil, log.Objects)})
		}
		topics = append(topics, topic)
	}
	return topics
}

// RemoteLog returns the first version of the remote log of one of the topic's partitions.
func (t *Topic) RemoteLog(index int) (*metadata.RemoteLog, error) {
	p := t.Partitions[index]
	objects, err := remotelog.DecodeList(p.Objects)
	log := &metadata.RemoteLog{Topic: t.ID, Index: int32(index), Generation: p.Generation, Version: 1, Start: p.Start, Objects: objects}
	return log, cmp.Or(err, log.Validate())
}

// Encode returns the magic, the CRC of the rest, and the catalog in JSON.
func (c *Catalog) Encode() []byte {
	body, _ := json.Marshal(c) // no field can fail
	return append(binary.BigEndian.AppendUint32([]byte(catalogMagic), crc32.Checksum(body, castagnoli)), body...)
}

// DecodeCatalog is the inverse of Catalog.Encode.
func DecodeCatalog(data []byte) (*Catalog, error) {
	rest, ok := bytes.CutPrefix(data, []byte(catalogMagic))
	if !ok || len(rest) < 4 || binary.BigEndian.Uint32(rest) != crc32.Checksum(rest[4:], castagnoli) {
		return nil, fmt.Errorf("%w: not an intact catalog of version %s", objstore.ErrCorrupt, catalogMagic)
	}
	c := &Catalog{}
	return c, json.Unmarshal(rest[4:], c)
}
