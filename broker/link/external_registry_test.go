package link

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/registry/registrywire"
)

func FuzzSchemaDiff(f *testing.F) {
	const key = `{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}`
	wantMissing := map[string]int{
		`{"id":1,"schema":"[ \"int\" ]"}`: 0, `{"id":1,"schema":"\"long\""}`: 1, `{"id":2,"schema":"[\"int\"]","deleted":true}`: 1, `{`: 1,
		`{"id":1,"schema":"[\"int\"]","schemaType":"JSON"}`:                                   1,
		`{"id":1,"schema":"[\"int\"]","references":[{"name":"M","subject":"m","version":2}]}`: 1,
	}
	for value := range wantMissing {
		f.Add(key, value)
	}
	f.Fuzz(func(t *testing.T, k, value string) {
		d := newSchemaDiff(registrywire.Entries{
			Schemas:  []registrywire.Schema{{ID: 1, Content: registrywire.Content{Format: "AVRO", Text: `["int"]`}}},
			Versions: []registrywire.Version{{Subject: "a", Version: 1, ID: 1}},
		})
		err := d.replay([]byte(k), []byte(value))
		if want, known := wantMissing[value]; err != nil || known && k == key && len(d.missing) != want {
			t.Errorf("missing %v, want %d: %v", d.missing, want, err)
		}
		if err := d.replay([]byte(k), nil); err != nil || len(d.missing) > 0 {
			t.Errorf("missing %v after a tombstone: %v", d.missing, err)
		}
	})
}

func TestSchemaDiffFollowsSoftDeletions(t *testing.T) {
	const version, subject = `{"keytype":"SCHEMA","subject":"a","version":1}`, `{"keytype":"DELETE_SUBJECT","subject":"a"}`
	d := newSchemaDiff(registrywire.Entries{Versions: []registrywire.Version{{Subject: "a", Version: 1, ID: 1, Deleted: true}}})
	for _, step := range []struct {
		key, value string
		onSource   bool
	}{{version, `{"id":1}`, false}, {subject, `{"version":1}`, true}, {version, `{"id":1}`, false}, {version, `{"id":1,"deleted":true}`, true}} {
		if err := d.replay([]byte(step.key), []byte(step.value)); err != nil || d.deleted["a"][1] != (deletion{step.onSource, true}) {
			t.Errorf("after %+v: %v: %v", step, d.deleted, err)
		}
	}
}

func TestHighestIDOfASeparateRegistryIsReserved(t *testing.T) {
	for _, c := range []struct {
		mode     syncMode
		id       int32
		reserves bool
	}{{finalSync, 0, false}, {finalSync, 1, true}, {dryRun, 1, false}} {
		reserved := false
		s := scriptedSyncer(nil, func(_ int32, req kmsg.Request, resp kmsg.Response) {
			restore, _ := registrywire.RequestOf(req.(*kmsg.DescribeClusterRequest))
			reserved = reserved || !restore.ValidateOnly && int32(restore.Entries.Schemas[0].ID) == c.id
			*resp.(*kmsg.DescribeClusterResponse) = *new(registrywire.Response).Wrap(req).(*kmsg.DescribeClusterResponse)
		})
		s.mode = c.mode
		if err := s.schemas.reserveID(c.id); err != nil || reserved != c.reserves {
			t.Errorf("%+v: the id is reserved: %t: %v", c, reserved, err)
		}
	}
}

func TestOnlyAPawlSourceIsAskedForItsBuiltInRegistry(t *testing.T) {
	const kafka = 0
	for level, want := range map[metadata.FeatureLevel][]string{kafka: {externalRegistryTopic}, minSourceLevel: {metadata.Schemas, externalRegistryTopic}} {
		var asked []string
		s := scriptedSyncer(func(_ int32, req kmsg.Request, resp kmsg.Response) {
			name := req.(*kmsg.MetadataRequest).Topics[0].Topic
			asked = append(asked, *name)
			resp.(*kmsg.MetadataResponse).Topics = []kmsg.MetadataResponseTopic{{Topic: name, ErrorCode: kerr.UnknownTopicOrPartition.Code}}
		}, nil)
		s.source.Level = level
		if err := s.schemas.syncSchemas(); err != nil || !slices.Equal(asked, want) {
			t.Errorf("level %d: asked for %v, want %v: %v", level, asked, want, err)
		}
	}
}
