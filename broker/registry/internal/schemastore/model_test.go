package schemastore

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/broker/coordinator/coordinationtest"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/registry"
	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/registry/schema"
)

// toySchema reads what any schema with a lower text has written.
type toySchema struct {
	schema.Schema
	text string
}

func (s toySchema) Text() string { return s.text }

func (s toySchema) CheckReads(writer schema.Schema) []schema.Incompatibility {
	if s.text < writer.Text() {
		return []schema.Incompatibility{{Kind: "LOWER"}}
	}
	return nil
}

// fixture is a client of a coordinator whose appends commit at once.
type fixture struct {
	*registry.Client
	cluster coordinationtest.Cluster
	host    *coordinationtest.Host
	// before, if set, runs before each request. If it returns true, the coordinator fails over before it responds.
	before func(rw.Op) (loseResponse bool)
}

func newFixture() *fixture {
	f := &fixture{host: coordinationtest.New(Definition(0))}
	f.cluster.Hosts = []*coordinationtest.Host{f.host}
	f.cluster.Grow(metadata.Schemas, 1)
	f.Client = &registry.Client{
		Send:  f.send,
		Parse: func(s schema.Source) (schema.Schema, error) { return toySchema{text: s.Text}, nil },
		Backoff: func(_ context.Context, retry int) error {
			if retry > 10 {
				return errors.New("too many retries")
			}
			return nil
		},
	}
	return f
}

func (f *fixture) send(_ context.Context, req kmsg.Request) (resp kmsg.Response, err error) {
	op, _ := rw.OpOf(req)
	lose := f.before != nil && f.before(op)
	f.host.Request(req, func(r kmsg.Response) { resp = r })
	if lose {
		f.cluster.FailOver(f.host, len(f.host.Appends))
	}
	for f.host.Commit() {
	}
	return resp, nil
}

func (f *fixture) store() *store { return f.host.Shard().(*shard).store }

func rowsOf[T any](t *table[T]) []T { return slices.Concat(t.chunks...) }

// contents returns all of a store that does not depend on the order of its changes.
func (s *store) contents() []any {
	return []any{rowsOf(&s.schemas), rowsOf(&s.versions), rowsOf(&s.settings), rowsOf(&s.byGUID), rowsOf(&s.byContent), rowsOf(&s.uses), rowsOf(&s.referrers), s.sizeBytes, s.digest, s.subjects.byName}
}

// model is the specification of a registry whose only level is BACKWARD.
type model struct {
	contents map[schema.ID]rw.Content // of every id that was ever acknowledged
	versions []rw.Version             // in order
	readOnly map[string]bool
}

func (m *model) of(subject string) []rw.Version {
	return slices.DeleteFunc(slices.Clone(m.versions), func(v rw.Version) bool { return v.Subject != subject })
}

func (m *model) register(subject string, c rw.Content) (rw.Version, rw.Code) {
	referencesDeleted := false
	for _, r := range c.References {
		i := slices.IndexFunc(m.versions, func(v rw.Version) bool { return v.Subject == r.Subject && v.Version == r.Version })
		if i < 0 {
			return rw.Version{}, rw.InvalidSchema
		}
		referencesDeleted = m.versions[i].Deleted
	}
	all := m.of(subject)
	live := rw.Live(all)
	hasContent := func(v rw.Version) bool { return m.contents[v.ID].Equal(c) }
	switch i := slices.IndexFunc(live, hasContent); {
	case i >= 0:
		return live[i], 0
	case m.readOnly[subject]:
		return rw.Version{}, rw.NotPermitted
	case referencesDeleted:
		return rw.Version{}, rw.InvalidSchema
	case len(live) > 0 && c.Text < m.contents[live[len(live)-1].ID].Text:
		return rw.Version{}, rw.Incompatible
	}
	v := rw.Version{Subject: subject, Version: 1, ID: schema.ID(len(m.contents) + 1)}
	if len(all) > 0 {
		v.Version = all[len(all)-1].Version + 1
	}
	if i := slices.IndexFunc(m.versions, hasContent); i >= 0 {
		v.ID = m.versions[i].ID
	}
	m.contents[v.ID], m.versions = c, append(m.versions, v)
	slices.SortFunc(m.versions, rw.CompareVersions)
	return v, 0
}

// delete deletes one version, or all for the number 0, and reports whether that is allowed.
func (m *model) delete(subject string, number int32, permanent bool) bool {
	var next, targets []rw.Version
	for _, v := range m.versions {
		switch selected := v.Subject == subject && (number == 0 || v.Version == number); {
		case selected && permanent && !v.Deleted:
			return false
		case selected && permanent:
			targets = append(targets, v)
			continue
		case selected && !v.Deleted:
			targets, v.Deleted = append(targets, v), true
		}
		next = append(next, v)
	}
	for _, v := range next {
		for _, r := range m.contents[v.ID].References {
			isTarget := slices.ContainsFunc(targets, func(t rw.Version) bool { return t.Subject == r.Subject && t.Version == r.Version })
			if isTarget && (permanent || !v.Deleted) {
				return false
			}
		}
	}
	if len(targets) == 0 || m.readOnly[subject] {
		return false
	}
	m.versions = next
	return true
}

// machine runs each operation on both the registry and the model.
type machine struct {
	*fixture
	model model
}

var subjects = rapid.SampledFrom([]string{"a", "b", "c"})

func (m *machine) register(t *rapid.T) {
	s := registry.Submission{Subject: subjects.Draw(t, "subject"), Content: rw.Content{Format: schema.Avro, Text: fmt.Sprint(rapid.IntRange(0, 5).Draw(t, "text"))}}
	if rapid.Bool().Draw(t, "references") {
		r := rw.Reference{Subject: subjects.Draw(t, "target"), Version: rapid.Int32Range(1, 2).Draw(t, "version")}
		r.Name = fmt.Sprint(r.Subject, r.Version)
		s.References = []rw.Reference{r}
	}
	// Between the check and the commit, other operations may run, or the response may be lost.
	m.before = func(op rw.Op) bool {
		if op != rw.OpRegister {
			return false
		}
		m.before = nil
		for _, other := range rapid.SliceOfN(rapid.IntRange(0, 2), 0, 3).Draw(t, "concurrent") {
			[]func(*rapid.T){m.register, m.delete, m.setMode}[other](t)
		}
		return rapid.Bool().Draw(t, "lose")
	}
	got, _, err := m.Register(context.Background(), s)
	m.before = nil
	if want, code := m.model.register(s.Subject, s.Content); got.Version != want || rw.CodeOf(err) != code {
		t.Fatalf("got %+v, %v; want %+v, code %d", got.Version, err, want, code)
	}
}

func (m *machine) delete(t *rapid.T) {
	subject, number, permanent := subjects.Draw(t, "subject"), rapid.Int32Range(0, 2).Draw(t, "version"), rapid.Bool().Draw(t, "permanent")
	var err error
	if number == 0 {
		_, err = m.DeleteSubject(context.Background(), subject, permanent)
	} else {
		_, err = m.DeleteVersion(context.Background(), subject, number, permanent)
	}
	if allowed := m.model.delete(subject, number, permanent); allowed != (err == nil) {
		t.Fatalf("allowed: %t, got %v", allowed, err)
	}
}

func (m *machine) setMode(t *rapid.T) {
	subject, mode := subjects.Draw(t, "subject"), rapid.SampledFrom([]rw.Mode{rw.ReadWrite, rw.ReadWrite, rw.ReadOnly}).Draw(t, "mode")
	if _, err := m.SetMode(context.Background(), subject, mode, false); err != nil {
		t.Fatal(err)
	}
	m.model.readOnly[subject] = mode == rw.ReadOnly
}

func (m *machine) reload(t *rapid.T) {
	before := m.store().contents()
	m.host.Removes = func() bool { return rapid.Bool().Draw(t, "compact") }
	m.cluster.FailOver(m.host, 0)
	m.host.Removes = nil
	if after := m.store().contents(); !reflect.DeepEqual(before, after) {
		t.Fatalf("reloaded %v as %v", before, after)
	}
}

func (m *machine) backUp(t *rapid.T) {
	dumped, err := m.Dump(context.Background())
	var stored registry.Snapshot
	for _, page := range dumped.Pages() {
		err = errors.Join(err, stored.AddPage(page))
	}
	target := newFixture()
	for range 2 {
		err = errors.Join(err, target.Restore(context.Background(), stored, false))
	}
	if want, got := m.store().contents(), target.store().contents(); err != nil || !reflect.DeepEqual(want, got) {
		t.Fatalf("restored %v as %v: %v", want, got, err)
	}
}

func (m *machine) check(t *rapid.T) {
	if got, err := m.ListVersions(context.Background(), ""); err != nil || !slices.Equal(got, m.model.versions) {
		t.Fatalf("got %v, %v; want %v", got, err, m.model.versions)
	}
	for _, id := range slices.Sorted(maps.Keys(m.model.contents)) {
		used := slices.ContainsFunc(m.model.versions, func(v rw.Version) bool { return v.ID == id })
		got, err := m.Schema(context.Background(), id)
		if used && !got.Equal(m.model.contents[id]) || !used && !errors.Is(err, schema.ErrNotFound) {
			t.Fatalf("id %d, used %t: got %+v, %v", id, used, got, err)
		}
		if _, err := m.ByID(context.Background(), id); used && err != nil {
			t.Fatalf("id %d does not resolve: %v", id, err)
		}
	}
}

func TestRegistryMatchesItsModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &machine{newFixture(), model{contents: map[schema.ID]rw.Content{}, readOnly: map[string]bool{}}}
		t.Repeat(map[string]func(*rapid.T){
			"register": m.register, "register more": m.register, "delete": m.delete, "mode": m.setMode, "reload": m.reload, "backup": m.backUp, "": m.check,
		})
	})
}
