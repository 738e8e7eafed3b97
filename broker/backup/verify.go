package backup

import (
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/storage/codec"
)

// This file lists and verifies the backups in an object store. Each backup has a manifest, which holds the cluster's
// metadata and lists its chunks. A chunk is an object with record batches, and several backups may share it.

// Summary describes a backup.
type Summary struct {
	ID         string `json:"id"`
	ClusterID  string `json:"clusterId"`
	TimeMillis int64  `json:"timeMs"`
	Topics     int    `json:"topics"`
	Partitions int    `json:"partitions"`
	Groups     int    `json:"groups"`
	Schemas    int    `json:"schemas"`
	// Bytes is the size of its records, including those that it shares with other backups.
	Bytes int64 `json:"bytes"`
	// Error says why the manifest is unreadable, in which case only ID is set.
	Error string `json:"error,omitempty"`
}

func (m *Manifest) summary() Summary {
	s := Summary{ID: m.ID, ClusterID: m.ClusterID, TimeMillis: m.TimeMillis, Topics: len(m.Topics), Groups: len(m.Groups)}
	for _, t := range m.Topics {
		s.Partitions += len(t.Partitions)
		s.Bytes += t.Bytes()
	}
	if m.Schemas != nil {
		s.Schemas = m.Schemas.Count
	}
	return s
}

// List describes the complete backups, oldest first.
func List(env *Env) ([]Summary, error) {
	r := repository{env}
	objects, err := r.listManifests(manifestPrefix)
	if err != nil {
		return nil, err
	}
	list := []Summary{}
	for _, o := range objects {
		m, err := r.getManifest(o)
		switch {
		case objstore.StoreFailed(err):
			return nil, err
		case err != nil:
			list = append(list, Summary{ID: o.id, Error: err.Error()})
		default:
			list = append(list, m.summary())
		}
	}
	return list, env.Sleep(0) // fails if the command was interrupted
}

// Load returns the manifest of a backup, or of the newest if id is empty.
func Load(env *Env, id string) (*Manifest, error) {
	r := repository{env}
	o, err := r.find(id)
	if err != nil {
		return nil, err
	}
	return r.getManifest(o)
}

// Verified is the result of Verify for one backup.
type Verified struct {
	Summary
	// Problems has a line for each missing, corrupt or archived object.
	Problems []string `json:"problems"`
}

// Verify reads and checks every byte of a backup, or of all if id is empty. It reads a shared chunk once.
func Verify(env *Env, id string) ([]Verified, error) {
	r := repository{env}
	selected, err := r.find(id)
	objects := []manifestObject{selected}
	if err == nil && id == "" {
		objects, err = r.listManifests(manifestPrefix)
	}
	if err != nil {
		return nil, err
	}
	v := verifier{repository: r, meter: meter{env: env}, problems: map[chunkIdentity]string{}}
	var results []Verified
	for _, o := range objects {
		result, err := v.verify(o)
		if err != nil {
			return nil, err
		}
		if len(result.Problems) > 0 && r.isDeleted(o.id) {
			if id != "" || o.id == selected.id {
				return nil, deletedError(o.id)
			}
			continue
		}
		results = append(results, result)
	}
	return results, nil
}

type verifier struct {
	repository
	meter    meter
	problems map[chunkIdentity]string // of the chunks checked so far; empty for an intact one
}

type chunkIdentity struct{ key, sha256 string }

func (c Chunk) identity() chunkIdentity { return chunkIdentity{c.Key, c.SHA256} }

func (v *verifier) verify(o manifestObject) (Verified, error) {
	m, err := v.getManifest(o)
	if isUnreadable(err) {
		return Verified{Summary{ID: o.id}, []string{err.Error()}}, nil
	}
	if err != nil {
		return Verified{}, err
	}
	err = v.verifyNewChunks(m)
	result := Verified{m.summary(), []string{}}
	for _, t := range m.Topics {
		for i, p := range t.Partitions {
			for _, c := range p.Chunks {
				if problem := v.problems[c.identity()]; problem != "" {
					result.Problems = append(result.Problems, fmt.Sprintf("partition %s-%d, offsets %d to %d: %s", t.Name, i, c.Base, c.Next-1, problem))
				}
			}
		}
	}
	if err != nil {
		return result, err
	}
	_, err = LoadSchemas(v.env, m)
	if isUnreadable(err) {
		result.Problems = append(result.Problems, fmt.Sprintf("schemas: %v", err))
		return result, nil
	}
	return result, err
}

// verifyNewChunks verifies the chunks of a backup that are not yet in v.problems, and adds the results there.
func (v *verifier) verifyNewChunks(m *Manifest) error {
	unchecked := slices.DeleteFunc(m.chunks(), func(c Chunk) bool {
		_, checked := v.problems[c.identity()]
		return checked
	})
	v.meter.beginStep("verifying "+m.ID, int64(len(unchecked)))
	problems := make([]string, len(unchecked))
	err := kclient.ForEach(v.env, len(unchecked), copyWorkers, func(i int) error {
		err := v.verifyChunk(unchecked[i])
		if isUnreadable(err) {
			problems[i] = err.Error()
		} else if err != nil {
			return err
		}
		return v.meter.add(1, unchecked[i].Bytes)
	})
	for i, c := range unchecked {
		v.problems[c.identity()] = problems[i]
	}
	return err
}

// verifyChunk verifies a chunk's checksums, and then decompresses and parses every record, as a broker does in a restore.
func (v *verifier) verifyChunk(c Chunk) error {
	batches, err := v.getBatches(c)
	for _, b := range batches {
		if b.Control() {
			continue
		}
		b.ClearProducer() // a restore does so too, and CheckRestored requires it
		if err := codec.CheckRestored(b, maxChunkBytes); err != nil {
			return fmt.Errorf("%w: %s: batch at offset %d: %v", objstore.ErrCorrupt, c.Key, b.BaseOffset(), err)
		}
	}
	return err
}
