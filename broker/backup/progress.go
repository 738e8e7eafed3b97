package backup

// This file tracks how far a running backup (a creation) has copied each partition. The copy of a partition is a
// Partition value: the range of offsets copied so far, and the chunks, the objects that hold its batches. Concurrent
// workers each take a copy with copyOf, extend it, and hand it back with publish. The published copies are saved
// periodically as a progress object, from which an interrupted backup resumes.

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/internal/objstore"
)

func (c *creation) setTopics(topics []Topic) {
	c.topics, c.byID = topics, map[string]int{}
	for i, t := range topics {
		c.byID[t.ID] = i
	}
}

// selectTopics keeps the copies of the given topics, adds empty ones for new partitions, and drops the rest.
func (c *creation) selectTopics(selected []*kclient.Topic) {
	var topics []Topic
	for _, info := range selected {
		t := Topic{
			Name: info.Name, ID: hexID(info.ID), Replication: info.MaxReplication, FollowsSize: info.FollowsSize,
			Partitions: make([]Partition, len(info.Leaders)),
		}
		if i, ok := c.byID[t.ID]; ok {
			copy(t.Partitions, c.topics[i].Partitions)
		}
		topics = append(topics, t)
	}
	c.setTopics(topics)
}

// clone returns p with its own lists of chunks and open transactions, which the caller may change.
func (p Partition) clone() Partition {
	p.Chunks, p.Open = slices.Clone(p.Chunks), slices.Clone(p.Open)
	return p
}

func (c *creation) copyOf(p kclient.Route) Partition {
	c.env.Lock()
	defer c.env.Unlock()
	return c.topics[c.byID[hexID(p.TopicID)]].Partitions[p.Partition].clone()
}

// publish replaces the copy of a partition, and saves the progress if that is due.
func (c *creation) publish(p kclient.Route, copied Partition) error {
	c.env.Lock()
	c.topics[c.byID[hexID(p.TopicID)]].Partitions[p.Partition] = copied.clone()
	due := !c.saving && c.env.Now() >= c.saveAt
	if due {
		c.saving = true
	}
	c.env.Unlock()
	if !due {
		return nil
	}
	return c.saveProgress()
}

// snapshot returns a manifest with the published copies.
func (c *creation) snapshot() *Manifest {
	c.env.Lock()
	defer c.env.Unlock()
	m := &Manifest{ID: c.id, ClusterID: c.clusterID, Recorded: true, Topics: slices.Clone(c.topics)}
	for i := range m.Topics {
		m.Topics[i].Partitions = slices.Clone(m.Topics[i].Partitions)
	}
	return m
}

// saveProgress writes the progress object, or returns ErrSuperseded if a newer backup has begun in the same store. The
// pause until the next save is at least saveBackoff times as long as this one took, which bounds the cost of saving.
func (c *creation) saveProgress() error {
	began := c.env.Now()
	err := c.checkNotSuperseded()
	if err == nil {
		err = c.putProgress(c.snapshot())
	}
	c.env.Lock()
	defer c.env.Unlock()
	c.saving = false
	c.saveAt = c.env.Now().Add(max(time.Duration(1+c.numberedSaves)*c.options.SaveInterval, saveBackoff*c.env.Now().Sub(began)))
	return err
}

// putProgress replaces the progress object. If the store forbids that, it adds numbered ones, which saveProgress spaces
// further and further apart.
func (c *creation) putProgress(m *Manifest) error {
	if c.numberedSaves == 0 {
		if err := c.repository.putManifest(progressPrefix+c.id, m); !errors.Is(err, objstore.ErrDenied) {
			return err
		}
	}
	c.numberedSaves++
	return c.repository.putManifest(fmt.Sprintf("%s%s.%08d", progressPrefix, c.id, c.numberedSaves), m)
}

// newChunkKey returns a key that no backup has used.
func (c *creation) newChunkKey(p kclient.Route) string {
	c.env.Lock()
	defer c.env.Unlock()
	c.chunks++
	return fmt.Sprintf("%s%s/%s-%d-%d", chunkPrefix, c.id, hexID(p.TopicID), p.Partition, c.chunks)
}
