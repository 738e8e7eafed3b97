package link

import (
	"cmp"
	"context" //pawl:allow sync contexts are only passed on to Send and Backoff
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/kclient/clustermeta"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/registry"
	"github.com/pawlbroker/pawl/broker/registry/registrywire"
)

// schemaSync is the part of a syncer that copies schemas, or compares those of a separate registry.
type schemaSync struct {
	*syncRound
	memory *schemaMemory
}

type schemaMemory struct {
	schemas registryEnds // when the registries were last found equal
	// externalNotes is the result of comparing with a separate registry at externalSchemas.
	externalSchemas registryEnds
	externalNotes   []Note
}

// registryEnds has the high watermarks of the source's and the destination's registries.
type registryEnds [2]int64

func (s *schemaSync) readRegistryEnds(sourceTopic string) (ends registryEnds) {
	for i, c := range []*kclient.Client{s.source.Client, s.dest.Client} {
		log := kclient.TopicPartition{Topic: []string{sourceTopic, metadata.Schemas}[i]}
		offsets, _ := c.Offsets([]kclient.TopicPartition{log}, kclient.OffsetQuery{Timestamp: kclient.Latest})
		ends[i] = offsets[log] // 0 after an error
	}
	return ends
}

// syncSchemas adds what the registry lacks of a pawl source's. It deletes and changes nothing.
func (s *schemaSync) syncSchemas() error {
	if !s.source.isPawl() {
		return s.checkExternalRegistry()
	}
	topics, err := s.source.topicsAt(s.source.Node, metadata.Schemas)
	switch {
	case err != nil:
		return err
	case errors.Is(topics[metadata.Schemas].Err, kerr.UnknownTopicOrPartition):
		return s.checkExternalRegistry()
	case s.source.topics[externalRegistryTopic] != nil:
		s.note(partSchemas, "the link follows the source's built-in registry, and not the one in topic %s", externalRegistryTopic)
	}
	ends := s.readRegistryEnds(metadata.Schemas)
	if s.mode == periodicSync && ends == s.memory.schemas && min(ends[0], ends[1]) > 0 {
		return nil
	}
	notes := len(s.plan.Notes)
	if err = s.copySchemas(); err == nil && len(s.plan.Notes) == notes {
		s.memory.schemas = ends
	}
	return err
}

func (s *schemaSync) copySchemas() error {
	source, err := dumpRegistry(s.source.Admin)
	if err != nil {
		return err
	}
	local, err := dumpRegistry(s.dest)
	if err != nil {
		return err
	}
	if s.watching {
		s.watchSchemas(source, local)
		return nil
	}
	s.plan.Schemas = len(slices.DeleteFunc(slices.Clone(source.Schemas), registrywire.Schema.Retired))
	source.Versions = slices.DeleteFunc(source.Versions, func(v registrywire.Version) bool {
		i, exists := slices.BinarySearchFunc(local.Versions, v, registrywire.CompareVersions)
		switch subject := fmt.Sprintf("subject %s version %d", v.Subject, v.Version); {
		case exists && local.Versions[i].ID != v.ID:
			s.block(subject, "has id %d on the source and %d here: delete it here permanently, or use --skip schemas", v.ID, local.Versions[i].ID)
		case exists:
			s.compareDeletion(v.Subject, v.Version, deletion{v.Deleted, local.Versions[i].Deleted}, "the link copies it again")
		}
		return exists
	})
	for _, settings := range source.Settings {
		i, exists := slices.BinarySearchFunc(local.Settings, settings, func(a, b registrywire.Settings) int { return strings.Compare(a.Subject, b.Subject) })
		if exists && !local.Settings[i].Equal(settings) {
			s.note("subject "+cmp.Or(settings.Subject, "defaults"), "has another mode or configuration here, which the link does not change")
		}
	}
	if s.mode == dryRun && len(local.Schemas) == 0 { // nothing conflicts, and the check would create the registry's topic
		return nil
	}
	err = clustermeta.UseRegistry(s.dest, func(ctx context.Context, r *registry.Client) error { return r.Restore(ctx, source, s.mode == dryRun) })
	if isRejected(err) {
		s.block(partSchemas, "%v; with --skip schemas, mirrored records may be decoded with the wrong schemas", err)
		return nil
	}
	return err
}

// deletion says on which sides a version of a subject is deleted.
type deletion struct{ onSource, here bool }

// compareDeletion reports a version that only one side has deleted. recopy says how it comes back.
func (s *schemaSync) compareDeletion(name string, version int32, d deletion, recopy string) {
	switch subject := fmt.Sprintf("subject %s version %d", name, version); {
	case s.watching || d.onSource == d.here:
	case d.onSource:
		s.note(subject, "was deleted on the source, which the link does not follow")
	default:
		s.blockPromotion(subject, "is soft-deleted here, but not on the source, so producers cannot look it up: "+
			"run `pawl schema delete %s --version %d --permanent`, and %s; or use --skip schemas", name, version, recopy)
	}
}

func dumpRegistry(a kclient.Admin) (snapshot registry.Snapshot, err error) {
	err = clustermeta.UseRegistry(a, func(ctx context.Context, r *registry.Client) error {
		snapshot, err = r.Dump(ctx)
		return err
	})
	if registrywire.CodeOf(err) == registrywire.Stale {
		err = kclient.Transient(err)
	}
	return snapshot, err
}
