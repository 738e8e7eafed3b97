package schemastore

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/registry"
	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
)

func (f *fixture) wantNear(t *testing.T, name string, want bool) {
	t.Helper()
	limits := Limits(f.host.Shard())
	if slices.ContainsFunc(limits, func(l health.Limit) bool { return l.Name == name && l.Used > l.Max*8/10 }) != want {
		t.Errorf("want %s near its limit: %t; got %+v", name, want, limits)
	}
}

func (f *fixture) registerText(t *testing.T, subject, text string) error {
	_, _, err := f.Register(t.Context(), registry.Submission{Subject: subject, Content: avro(text)})
	return err
}

func (f *fixture) remove(t *testing.T, subject string, version int32) {
	t.Helper()
	for _, permanent := range []bool{false, true} {
		_, err := f.DeleteVersion(t.Context(), subject, version, permanent)
		wantCode(t, 0, err)
	}
}

func TestSubjectLimitStopsOnlyNewVersions(t *testing.T) {
	f, text := newFixture(), strings.Repeat("a", 500_000)
	s := registry.Snapshot{Entries: rw.Entries{Schemas: []rw.Schema{{ID: 1, Content: avro(text)}}}}
	for i := range int32(140) {
		s.Versions = append(s.Versions, rw.Version{Subject: "s", Version: i + 1, ID: 1})
	}
	wantCode(t, 0, f.Restore(t.Context(), s, false))
	f.cluster.FailOver(f.host, 0)
	wantCode(t, rw.NotPermitted, f.registerText(t, "s", "b"))
	wantCode(t, 0, f.registerText(t, "s", text))
	wantCode(t, 0, f.registerText(t, "other", "b"))
	f.wantNear(t, `bytes of subject "s"`, true)
	for i := range int32(40) {
		f.remove(t, "s", i+1)
	}
	f.wantNear(t, `bytes of subject "s"`, false)
	wantCode(t, 0, f.registerText(t, "s", "b"))
}

func TestOneUserCannotFillTheRegistry(t *testing.T) {
	f := newFixture()
	register := func(user string, i int) error {
		f.User = user
		return f.registerText(t, fmt.Sprint(i), fmt.Sprint(i, strings.Repeat("a", 10_000)))
	}
	wantCode(t, 0, register("", -1))
	f.store().sizeBytes = maxStoreBytes - 440_000
	for i := range 10 {
		wantCode(t, 0, register("User:a", i))
	}
	f.wantNear(t, "schema registry bytes of User:a", true)
	f.wantNear(t, "bytes of the schema registry", true)
	wantCode(t, rw.NotPermitted, register("User:a", 10))
	wantCode(t, rw.NotPermitted, f.SetConfig(t.Context(), "c", rw.Option{Name: registry.OptionGroup, Value: strings.Repeat("a", 10_000)}))
	wantCode(t, 0, register("User:a", 9))
	wantCode(t, 0, register("User:b", 11))
	f.remove(t, "0", 1)
	wantCode(t, 0, register("User:a", 10))
}

func TestFullRegistryAcceptsItsOwnBackup(t *testing.T) {
	f := newFixture()
	wantCode(t, 0, f.registerText(t, "s", "a"))
	f.store().sizeBytes = maxStoreBytes - rowBytes
	wantCode(t, 0, f.registerText(t, "s", "b"))
	wantCode(t, rw.NotPermitted, f.registerText(t, "s", "c"))
	s, err := f.Dump(t.Context())
	wantCode(t, 0, err)
	wantCode(t, 0, f.Restore(t.Context(), s, false))
}
