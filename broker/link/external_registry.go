package link

import (
	"cmp"
	"context" //pawl:allow sync contexts are only passed on to Send and Backoff
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/kclient/clustermeta"
	"github.com/pawlbroker/pawl/broker/registry"
	"github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/internal/advice"
	"github.com/pawlbroker/pawl/storage/record"
)

// externalRegistryTopic is where Confluent's registry and its substitutes keep their schemas, in partition 0.
const externalRegistryTopic = "_schemas"

// checkExternalRegistry blocks a promotion until this cluster has every version of a separate registry, with its id.
// Periodic rounds check that too whenever either registry has changed, since a failover has no last round.
func (s *schemaSync) checkExternalRegistry() error {
	remedy := "copy them with pawl schema import"
	if !s.watching {
		remedy += advice.Sprintf(", or keep that registry and run `pawl link update %s --skip %s`", s.link.Name, strings.Join(append([]string{partSchemas}, s.spec.Skip...), ","))
	}
	switch {
	case s.mode == finalSync, s.source.topics[externalRegistryTopic] == nil: // the topic may only be hidden
		return s.compareExternalRegistry(remedy)
	case s.mode == dryRun && !s.watching:
		s.note(partSchemas, "promotion needs those of the separate registry in topic %s: %s", externalRegistryTopic, remedy)
		return nil
	}
	ends, first := s.readRegistryEnds(externalRegistryTopic), len(s.plan.Notes)
	if ends == s.memory.externalSchemas && ends[0] > 0 {
		for _, n := range s.memory.externalNotes {
			s.addNote(n)
		}
		return nil
	}
	err := s.compareExternalRegistry(remedy)
	if err == nil {
		s.memory.externalSchemas, s.memory.externalNotes = ends, slices.Clone(s.plan.Notes[first:])
	}
	return err
}

func (s *schemaSync) compareExternalRegistry(advice string) error {
	topics, err := s.source.topicsAt(s.source.Node, externalRegistryTopic)
	topic := topics[externalRegistryTopic]
	switch {
	case err != nil || errors.Is(topic.Err, kerr.UnknownTopicOrPartition):
		return err
	case isDenied(topic.Err): // whether or not the topic exists
		if names, err := s.source.ListResources(kmsg.ConfigResourceTypeTopic); err != nil && !isUnavailable(err) || err == nil && !slices.Contains(names, externalRegistryTopic) {
			return err
		}
		s.blockPromotion(partSchemas, "missing permission Read on topic %s, where a separate registry would keep them: grant it on the source, or use --skip schemas", externalRegistryTopic)
		return nil
	}
	local, err := dumpRegistry(s.dest)
	if err != nil {
		return err
	}
	diff := newSchemaDiff(local.Entries)
	diff.mayDelete = s.watching
	switch err := s.readPartition(topic.Route(0), diff.replay); {
	case isDenied(err):
		s.block(partSchemas, "missing permission Read on topic %s: grant it on the source, or use --skip schemas", externalRegistryTopic)
	case err != nil && !errors.Is(err, errTooManyMissing):
		return fmt.Errorf("read topic %s: %w", externalRegistryTopic, err)
	case len(diff.missing) > 0:
		first := sortedKeys(diff.missing)[0]
		state := "are missing or different here"
		if s.watching {
			state = "have been registered on the source since the promotion"
		}
		s.block(partSchemas, "some in topic %s %s, such as id %d of %s: %s", externalRegistryTopic, state, diff.missing[first], first, advice)
	}
	for _, subject := range sortedKeys(diff.deleted) {
		for _, version := range slices.Sorted(maps.Keys(diff.deleted[subject])) {
			s.compareDeletion(subject, version, diff.deleted[subject][version], "repeat pawl schema import")
		}
	}
	return s.reserveID(diff.highest)
}

// reserveID makes the registry issue only higher ids. Records may have an id even if its schema was permanently deleted.
func (s *schemaSync) reserveID(id int32) error {
	if id <= 0 || s.mode == dryRun {
		return nil
	}
	reserved := registry.Snapshot{Entries: registrywire.Entries{Schemas: []registrywire.Schema{{ID: schema.ID(id)}}}}
	const validateOnly = false
	return clustermeta.UseRegistry(s.dest, func(ctx context.Context, r *registry.Client) error { return r.Restore(ctx, reserved, validateOnly) })
}

// schemaDiff compares the log of a separate registry with this cluster's schemas.
type schemaDiff struct {
	schemas   map[schema.ID]registrywire.Schema
	versions  []registrywire.Version // sorted
	mayDelete bool                   // a schema that was deleted permanently here is not missing
	missing   map[string]int32       // ids by subject and version
	// deleted has the state of the versions that both sides have had, by subject.
	deleted map[string]map[int32]deletion
	highest int32 // of all ids in the log
}

func newSchemaDiff(local registrywire.Entries) *schemaDiff {
	d := &schemaDiff{schemas: map[schema.ID]registrywire.Schema{}, versions: local.Versions, missing: map[string]int32{},
		deleted: map[string]map[int32]deletion{}}
	for _, s := range local.Schemas {
		d.schemas[s.ID] = s
	}
	return d
}

// externalVersion is the value of a record in the log.
type externalVersion struct {
	ID, Version        int32
	Deleted            bool
	Schema, SchemaType string
	References         []registrywire.Reference
}

func (d *schemaDiff) has(subject string, version int32, v externalVersion) bool {
	own, issued := d.schemas[schema.ID(v.ID)]
	if own.Retired() {
		return d.mayDelete && issued && !own.Reserved()
	}
	i, exists := slices.BinarySearchFunc(d.versions, registrywire.Version{Subject: subject, Version: version}, registrywire.CompareVersions)
	return exists && d.versions[i].ID == own.ID && string(own.Format) == cmp.Or(v.SchemaType, string(schema.Avro)) &&
		withoutSpace(own.Text) == withoutSpace(v.Schema) && slices.Equal(own.References, v.References)
}

const maxMissingSchemas = 100_000

var errTooManyMissing = errors.New("too many schemas are missing")

// replay applies a record of the log. A soft-deleted version counts, since records may still have its id.
func (d *schemaDiff) replay(key, value []byte) error {
	var k struct {
		KeyType, Subject string
		Version          int32
	}
	if json.Unmarshal(key, &k) != nil {
		return nil
	}
	var v externalVersion
	err := json.Unmarshal(value, &v)
	if k.KeyType == "DELETE_SUBJECT" { // of all versions up to one
		i, _ := slices.BinarySearchFunc(d.versions, registrywire.Version{Subject: k.Subject}, registrywire.CompareVersions)
		for ; i < len(d.versions) && d.versions[i].Subject == k.Subject && d.versions[i].Version <= v.Version; i++ {
			d.setDeleted(k.Subject, d.versions[i].Version, true)
		}
	}
	if k.KeyType != "SCHEMA" {
		return nil
	}
	d.setDeleted(k.Subject, k.Version, v.Deleted || len(value) == 0)
	d.highest = max(d.highest, v.ID)
	name := fmt.Sprintf("subject %.500s version %d", k.Subject, k.Version)
	switch {
	case len(value) == 0, err == nil && d.has(k.Subject, k.Version, v):
		delete(d.missing, name)
	case len(d.missing) == maxMissingSchemas:
		return errTooManyMissing
	default:
		d.missing[name] = v.ID
	}
	return nil
}

func (d *schemaDiff) setDeleted(subject string, version int32, onSource bool) {
	i, exists := slices.BinarySearchFunc(d.versions, registrywire.Version{Subject: subject, Version: version}, registrywire.CompareVersions)
	if !exists {
		return
	}
	if d.deleted[subject] == nil {
		d.deleted[subject] = map[int32]deletion{}
	}
	d.deleted[subject][version] = deletion{onSource, d.versions[i].Deleted}
}

// withoutSpace allows for a registry that serves a schema in another layout than it stores.
func withoutSpace(text string) string { return strings.Join(strings.Fields(text), "") }

// readPartition visits the committed records of a partition of the source.
func (s *schemaSync) readPartition(route kclient.Route, visit func(key, value []byte) error) error {
	starts, startErr := s.source.ListOffsets([]kclient.Route{route}, queryStart)
	ends, endErr := s.source.ListOffsets([]kclient.Route{route}, queryStable)
	if err := cmp.Or(startErr, endErr, checkOffset(starts[0].Offset), checkOffset(ends[0].Offset)); err != nil {
		return err
	}
	options := s.env.Tuning.fetchOptions(s.env.Tuning.FetchBytes)
	options.MinBytes = 1
	for offset := record.Offset(starts[0].Offset); offset < record.Offset(ends[0].Offset); {
		fetched, err := s.env.reader(s.link, s.spec).Read(s.source.Client, options, endpoint{route, record.NoEpoch}.at(offset), s.env.Tuning.SyncInterval)
		if err != nil {
			return err
		}
		reader, from := newRecordReader(fetched), offset
		for entry, next := reader.read(offset); next > offset; entry, next = reader.read(offset) {
			if offset = next; entry == nil {
				continue
			}
			if err := visit(entry.Key, entry.Value); err != nil {
				return err
			}
		}
		if offset == from {
			return cmp.Or(fetchError(fetched), reader.failure("source", offset), retriablef("the source returns no records at offset %d", offset))
		}
	}
	return nil
}
