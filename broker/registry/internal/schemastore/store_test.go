package schemastore

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/registry"
	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/registry/schema"
)

func TestTableStaysOrderedAcrossChunks(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	rows, want := table[int]{compare: cmp.Compare[int]}, []int(nil)
	for step := range 20_000 {
		key := rng.IntN(3000)
		i, present := slices.BinarySearch(want, key)
		if _, ok := rows.get(key); ok != present {
			t.Fatalf("step %d: has %d: %t", step, key, ok)
		}
		if step%100 == 0 && !slices.Equal(slices.Collect(rows.from(key, always)), want[i:]) {
			t.Fatalf("step %d: wrong rows from %d", step, key)
		}
		if present {
			want = slices.Delete(want, i, i+1)
		}
		if step < 5000 || rng.IntN(100) == 0 {
			rows.put(key)
			want = slices.Insert(want, i, key)
		} else {
			rows.remove(key)
		}
	}
}

func avro(text string, references ...rw.Reference) rw.Content {
	return rw.Content{Format: schema.Avro, Text: text, References: references}
}

func wantCode(t *testing.T, code rw.Code, err error) {
	t.Helper()
	if rw.CodeOf(err) != code || code == 0 && err != nil {
		t.Fatalf("got %v (code %d), want code %d", err, rw.CodeOf(err), code)
	}
}

func TestImportNeverGivesAnIDAnotherMeaning(t *testing.T) {
	f, ctx := newFixture(), t.Context()
	add := func(subject string, version int32, id schema.ID, text string) error {
		_, err := f.Import(ctx, subject, version, rw.Schema{ID: id, Content: avro(text)})
		return err
	}
	wantCode(t, rw.NotPermitted, add("s", 3, 70, "x"))
	_, err := f.SetMode(ctx, rw.Global, rw.Import, false)
	wantCode(t, 0, err)
	wantCode(t, 0, cmp.Or(add("s", 3, 70, "x"), add("s", 3, 70, "x"), add("s", 1, 70, "x"), add("s", 2, 5, "x")))
	wantCode(t, rw.NotPermitted, add("t", 1, 70, "y"))
	wantCode(t, rw.NotPermitted, add("s", 3, 71, "y"))
	for _, permanent := range []bool{false, true} {
		_, err = f.DeleteSubject(ctx, "s", permanent)
		wantCode(t, 0, err)
	}
	f.host.Removes = func() bool { return true }
	f.cluster.FailOver(f.host, 0)
	wantCode(t, rw.NotPermitted, add("t", 1, 70, "y"))
	_, err = f.Import(ctx, "t", 1, rw.Schema{ID: 70, GUID: registry.GUIDOf(avro("x")), Content: avro("edited")})
	wantCode(t, rw.NotPermitted, err)
	wantCode(t, 0, add("t", 1, 5, "x"))

	_, err = f.SetMode(ctx, rw.Global, "", false)
	wantCode(t, 0, err)
	if got, _, err := f.Register(ctx, registry.Submission{Subject: "u", Content: avro("z")}); err != nil || got.Schema.ID != 71 {
		t.Errorf("got %+v, %v; want id 71", got, err)
	}
	_, err = f.SetMode(ctx, rw.Global, rw.Import, false)
	wantCode(t, rw.NotPermitted, err)
}

// large returns a snapshot in which every list needs several pages. All schemas reference the first, which most
// subjects also have.
func large() (s registry.Snapshot) {
	for i := range 2*rw.PageEntries + 1 {
		subject, content := fmt.Sprintf("s%05d", i), avro(fmt.Sprint(i))
		if i > 0 {
			content.References = []rw.Reference{{Name: "base", Subject: "s00000", Version: 1}}
		}
		if i < 8 {
			content.Text += strings.Repeat("x", 500_000)
		}
		s.Schemas = append(s.Schemas, rw.Schema{ID: schema.ID(i + 1), GUID: registry.GUIDOf(content), Content: content})
		s.Versions = append(s.Versions, rw.Version{Subject: subject, Version: 1, ID: schema.ID(i + 1)}, rw.Version{Subject: subject, Version: 2, ID: 1})
		s.Settings = append(s.Settings, rw.Settings{Subject: subject, Mode: rw.ReadWrite})
	}
	return s
}

func TestListsArePaged(t *testing.T) {
	f, ctx, want := newFixture(), t.Context(), large()
	wantCode(t, 0, f.Restore(ctx, want, false))
	f.Send = limitResponses(t, f.Send)
	if got, err := f.Dump(ctx); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("the dump differs: %v", err)
	}
	uses, usesErr := f.Uses(ctx, 1)
	referrers, referrersErr := f.ReferencedBy(ctx, "s00000", 1)
	prefixed, prefixErr := f.Subjects(ctx, "s01", false)
	wantCode(t, 0, cmp.Or(usesErr, referrersErr, prefixErr))
	if n := len(want.Schemas); len(uses) != n+1 || len(referrers) != n-1 || len(prefixed) != 1000 {
		t.Errorf("%d uses, %d referrers, %d subjects with the prefix", len(uses), len(referrers), len(prefixed))
	}
}

func limitResponses(t *testing.T, send func(context.Context, kmsg.Request) (kmsg.Response, error)) func(context.Context, kmsg.Request) (kmsg.Response, error) {
	return func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		resp, err := send(ctx, req)
		if size := len(resp.AppendTo(nil)); size > 2*rw.PageBytes {
			t.Errorf("a response of %d bytes", size)
		}
		return resp, err
	}
}

func TestDumpIsASnapshot(t *testing.T) {
	// The subject is deleted before the second page of versions, or before the first page of schemas.
	for op, skipped := range map[rw.Op]int{rw.OpListVersions: 1, rw.OpListSchemas: 0} {
		f, ctx := newFixture(), t.Context()
		wantCode(t, 0, f.Restore(ctx, large(), false))
		f.before = func(next rw.Op) bool {
			if next == op {
				skipped--
			}
			if skipped < 0 {
				f.before = nil
				_, softErr := f.DeleteSubject(ctx, "s00001", false)
				_, err := f.DeleteSubject(ctx, "s00001", true)
				wantCode(t, 0, cmp.Or(softErr, err))
			}
			return false
		}
		got, gotErr := f.Dump(ctx)
		want, wantErr := f.Dump(ctx)
		if err := cmp.Or(gotErr, wantErr); err != nil || f.before != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("a deletion before operation %d: the dump is not of the later state: %v", op, err)
		}
	}
}

func TestDumpNamesAVersionWhoseSchemaIsLost(t *testing.T) {
	s, ctx := newStore(), t.Context()
	s.putVersion(rw.Version{Subject: "s", Version: 2, ID: 7})
	client := registry.Client{Backoff: func(context.Context, int) error { return context.DeadlineExceeded }}
	client.Send = func(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
		resp, records := s.serve(req.(*kmsg.DescribeClusterRequest))
		for _, r := range records {
			wantCode(t, 0, s.replay(r))
		}
		return resp, nil
	}
	if _, err := client.Dump(ctx); err == nil || !strings.Contains(err.Error(), `version 2 of subject "s" has schema id 7`) {
		t.Fatalf("got %v", err)
	}
	for _, permanent := range []bool{false, true} {
		_, err := client.DeleteVersion(ctx, "s", 2, permanent)
		wantCode(t, 0, err)
	}
	_, err := client.Dump(ctx)
	wantCode(t, 0, err)
}

func TestRestoreFindsConflictsBeforeItWrites(t *testing.T) {
	f, ctx := newFixture(), t.Context()
	s := registry.Snapshot{Entries: rw.Entries{Schemas: []rw.Schema{{ID: 9, Content: avro("y")}}, Versions: []rw.Version{{Subject: "s", Version: 1, ID: 9}}}}
	_, _, err := f.Register(ctx, registry.Submission{Subject: "s", Content: avro("x")})
	wantCode(t, 0, err)
	records := len(f.host.Log)
	wantCode(t, rw.NotPermitted, f.Restore(ctx, s, false))
	if len(f.host.Log) != records {
		t.Error("a rejected restore has written")
	}
}

func TestRegistrationDuringARestoreTakesNoneOfItsIDs(t *testing.T) {
	f, ctx := newFixture(), t.Context()
	f.before = func(rw.Op) bool {
		if f.store().sizeBytes > 0 {
			f.before = nil
			_, _, err := f.Register(ctx, registry.Submission{Subject: "new", Content: avro("new")})
			wantCode(t, 0, err)
		}
		return false
	}
	wantCode(t, 0, f.Restore(ctx, large(), false))
}

// seed returns a store with a version that another references.
func seed(t testing.TB) *store {
	s := newStore()
	for _, r := range []coordination.Record{
		schemaRecord(rw.Schema{ID: 1, Content: avro("x")}), versionRecord(rw.Version{Subject: "a", Version: 1, ID: 1}),
		schemaRecord(rw.Schema{ID: 2, Content: avro("y", rw.Reference{Name: "n", Subject: "a", Version: 1})}), versionRecord(rw.Version{Subject: "b", Version: 1, ID: 2}),
		settingsRecord(rw.Settings{Subject: "c", Mode: rw.Import}),
	} {
		if err := s.replay(r); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

// No request may make the coordinator write a record that it cannot replay, or change the meaning of an id.
func FuzzRequest(f *testing.F) {
	for op := range rw.OpRestore + 1 {
		req := rw.Request{Op: op, Subject: string(rune('a' + op%3)), Version: 1, Schema: rw.Schema{ID: 1, Content: avro("z")}, Config: []rw.Option{{Name: "n", Value: "v"}}}
		req.Entries.Schemas = []rw.Schema{req.Schema}
		if op <= rw.OpListSettings || op.IsWrite() {
			f.Add(req.Wrap().AppendTo(nil))
		}
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		req := kmsg.NewPtrDescribeClusterRequest()
		if req.ReadFrom(body) != nil {
			return
		}
		s := seed(t)
		_, records := s.serve(req)
		if op, _ := rw.OpOf(req); len(records) > 0 && !op.IsWrite() {
			t.Fatalf("operation %d writes, but is authorized as a read", op)
		}
		for _, r := range records {
			if err := s.replay(r); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := s.schema(1); err != nil || got.Text != "x" {
			t.Fatalf("the referenced schema is now %+v, %v", got, err)
		}
	})
}

func FuzzReplay(f *testing.F) {
	for _, r := range []coordination.Record{
		schemaRecord(rw.Schema{ID: 2, Content: avro("y", rw.Reference{Name: "n"})}), versionRecord(rw.Version{Subject: "a", Version: 1}),
		settingsRecord(rw.Settings{Config: []rw.Option{{Name: "n"}}}), settingsRecord(rw.Settings{Subject: "c"}),
	} {
		f.Add(r.Key, r.Value, r.Value == nil)
	}
	f.Fuzz(func(t *testing.T, key, value []byte, tombstone bool) {
		if tombstone {
			value = nil
		}
		s := seed(t)
		if err := s.replay(coordination.Record{Key: key, Value: value}); err != nil && !reflect.DeepEqual(s.contents(), seed(t).contents()) {
			t.Fatalf("a record that was rejected with %v has changed the store", err)
		}
	})
}

func TestConcurrentlyAddedSchemaIsFoundInReadOnlyMode(t *testing.T) {
	f, ctx := newFixture(), t.Context()
	submission := registry.Submission{Subject: "s", Content: avro("x")}
	f.before = func(op rw.Op) bool {
		if op == rw.OpRegister {
			f.before = nil
			_, _, err := f.Register(ctx, submission)
			wantCode(t, 0, err)
			_, err = f.SetMode(ctx, "s", rw.ReadOnly, false)
			wantCode(t, 0, err)
		}
		return false
	}
	got, added, err := f.Register(ctx, submission)
	if want := (rw.Version{Subject: "s", Version: 1, ID: 1}); got.Version != want || added || err != nil {
		t.Fatalf("got %+v, added %t, %v; want the existing %+v", got.Version, added, err, want)
	}
}
