package backup

import (
	"errors"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/registry"
	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/internal/objstore/simstore"
)

func newTestEnv() (*Env, *simstore.Store) {
	store := simstore.New(rand.New(rand.NewPCG(1, 1)), func() time.Duration { return 0 })
	return &Env{Runtime: kclient.Immediate{}, Store: store, Progress: func(Progress) {}}, store
}

// sampleSnapshot has three pages. Id 2 is retired.
func sampleSnapshot() registry.Snapshot {
	return registry.Snapshot{Entries: rw.Entries{
		Schemas:  []rw.Schema{{ID: 1, GUID: schema.GUID{1}, Content: rw.Content{Format: schema.Avro, Text: `"int"`}}, {ID: 2, GUID: schema.GUID{2}}},
		Versions: []rw.Version{{Subject: "s", Version: 1, ID: 1, Deleted: true}},
		Settings: []rw.Settings{{Subject: "s", Mode: rw.ReadOnly}},
	}}
}

func putSchemaBackup(t *testing.T, env *Env, id string, snapshot registry.Snapshot) *Manifest {
	t.Helper()
	schemas, err := repository{env}.putSchemas(id, snapshot)
	m := &Manifest{ID: id, Schemas: schemas}
	if err := errors.Join(err, repository{env}.putManifest(manifestPrefix+m.ID, m)); err != nil {
		t.Fatal(err)
	}
	return m
}

func TestSchemasAreStoredAndExpire(t *testing.T) {
	env, store := newTestEnv()
	if m := putSchemaBackup(t, env, nextID("", 0), registry.Snapshot{}); m.version() != baseVersion {
		t.Errorf("a backup without schemas has version %d", m.version())
	}
	expired := putSchemaBackup(t, env, nextID(testID, 0), sampleSnapshot())
	kept := putSchemaBackup(t, env, nextID(expired.ID, 0), sampleSnapshot())
	if _, err := (repository{env}).prune(kept, nil, 1); err != nil {
		t.Fatal(err)
	}
	if keys := store.Keys(); len(keys) != 4 || slices.ContainsFunc(keys, func(key string) bool { return !strings.Contains(key, kept.ID) }) {
		t.Errorf("the store has %v", keys)
	}
	if got, err := LoadSchemas(env, kept); err != nil || !reflect.DeepEqual(got, sampleSnapshot()) {
		t.Errorf("loaded %+v, %v", got, err)
	}
	if list, err := List(env); err != nil || len(list) != 1 || list[0].Schemas != 1 {
		t.Errorf("listed %+v, %v", list, err)
	}
}

func TestVerifyFindsDamagedSchemas(t *testing.T) {
	for want, damage := range map[string]func(*simstore.Store, *Schemas){
		"schemas-1 is truncated": func(store *simstore.Store, s *Schemas) { store.Set(s.Pages[0].Key, []byte{1}) },
		"schemas-2 has changed":  func(store *simstore.Store, s *Schemas) { store.Set(s.Pages[1].Key, make([]byte, s.Pages[1].Bytes)) },
		"schemas-3":              func(store *simstore.Store, s *Schemas) { _ = store.Delete(s.Pages[2].Key) },
		"lacks its schema 1":     func(_ *simstore.Store, s *Schemas) { s.Pages = s.Pages[1:] },
	} {
		env, store := newTestEnv()
		m := putSchemaBackup(t, env, testID, sampleSnapshot())
		damage(store, m.Schemas)
		if err := (repository{env}).putManifest(manifestPrefix+m.ID, m); err != nil {
			t.Fatal(err)
		}
		if results, err := Verify(env, ""); err != nil || len(results[0].Problems) != 1 || !strings.Contains(results[0].Problems[0], want) {
			t.Errorf("got %+v, %v; want %q", results, err, want)
		}
	}
}

// clusterAt is a cluster of some feature level that has a topic with the registry's name, and no registry.
type clusterAt metadata.FeatureLevel

func (level clusterAt) Request(_ int32, req kmsg.Request) (kmsg.Response, error) {
	resp := req.ResponseKind()
	switch r := resp.(type) {
	case *kmsg.ApiVersionsResponse:
		r.FinalizedFeatures = []kmsg.ApiVersionsResponseFinalizedFeature{{Name: metadata.FeatureName, MaxVersionLevel: int16(level)}}
	case *kmsg.MetadataResponse:
		r.Brokers, r.Topics = []kmsg.MetadataResponseBroker{{NodeID: 1}}, []kmsg.MetadataResponseTopic{{Topic: new(metadata.Schemas)}}
	case *kmsg.ListConfigResourcesResponse:
		r.Version = 1
		r.ConfigResources = []kmsg.ListConfigResourcesResponseConfigResource{{Name: metadata.Schemas}}
	case *kmsg.IncrementalAlterConfigsResponse:
		r.Resources = make([]kmsg.IncrementalAlterConfigsResponseResource, 1)
	}
	return resp, nil
}

// The registry's topic is not copied, so a registry that does not respond fails the backup.
func TestBackupNeedsItsSchemas(t *testing.T) {
	env, _ := newTestEnv()
	env.Cluster = clusterAt(metadata.FloorLevel)
	c, m := newCreation(env, CreateOptions{}), &Manifest{}
	if topo, err := c.client.connect(); err != nil || len(topo.topics) != 0 {
		t.Errorf("the registry's topic is selected: %v", err)
	}
	if err := c.addSchemas(m); err == nil {
		t.Error("the backup succeeds without its schemas")
	}
}

func FuzzSchemaPage(f *testing.F) {
	f.Add(sampleSnapshot().Encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		env, store := newTestEnv()
		page := Page{Key: chunkPrefix + testID + "/schemas-1", Bytes: int64(len(data)), SHA256: checksum(data)}
		store.Set(page.Key, data)
		snapshot, err := LoadSchemas(env, &Manifest{Schemas: &Schemas{Pages: []Page{page}}})
		if err != nil {
			if len(data) > 0 && !errors.Is(err, objstore.ErrCorrupt) {
				t.Fatal(err)
			}
			return
		}
		if again, err := LoadSchemas(env, putSchemaBackup(t, env, testID, snapshot)); err != nil || !reflect.DeepEqual(again, snapshot) {
			t.Fatalf("%+v is stored as %+v, %v", snapshot, again, err)
		}
	})
}
