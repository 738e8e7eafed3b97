package schemacmd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/registryclient"
)

// version1 returns version 1 of a subject, which references version 1 of other subjects.
func version1(subject string, id schema.ID, text string, references ...string) *storedVersion {
	v := &storedVersion{Schema: registryclient.Schema{Subject: subject, Version: 1, ID: id, Text: text}}
	for _, ref := range references {
		v.References = append(v.References, registryclient.Reference{Name: ref, Subject: ref, Version: 1})
	}
	return v
}

func softDeleted(v *storedVersion) *storedVersion {
	v.deleted = true
	return v
}

func snapshotOf(versions ...*storedVersion) *snapshot { return newSnapshot(versions, nil) }

func subjectsOf(versions []*storedVersion) (subjects string) {
	for _, v := range versions {
		subjects += v.Subject
	}
	return subjects
}

func TestPlanFollowsReferences(t *testing.T) {
	p := newPlan(snapshotOf(
		softDeleted(version1("a", 1, "A", "c")), softDeleted(version1("b", 2, "B")), softDeleted(version1("c", 3, "C", "b")),
		version1("d", 4, "D", "missing"), version1("e", 5, "E", "d"), version1("f", 6, "F", "g"), version1("g", 7, "G", "f"),
	), snapshotOf(version1("b", 2, "B"), version1("z", 9, "Z")))
	got := fmt.Sprintf("register %s, delete %s, %d uncopyable, %d extra", subjectsOf(p.register), subjectsOf(p.delete), len(p.uncopyable), p.extra)
	if want := "register ca, delete acb, 4 uncopyable, 1 extra"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestPlanFindsConflicts(t *testing.T) {
	withMetadata := version1("a", 1, "A")
	withMetadata.Metadata = map[string]any{"properties": map[string]any{"owner": "x"}}
	for want, inTarget := range map[string]*storedVersion{
		"its id is 1 in the source and 2":  version1("a", 2, "A"),
		"other text":                       version1("a", 1, "A "),
		"other references":                 version1("a", 1, "A", "b"),
		"other metadata":                   withMetadata,
		"soft-deleted in the target":       softDeleted(version1("a", 1, "A")),
		"uses its id 1 for another schema": softDeleted(version1("b", 1, "B")),
	} {
		p := newPlan(snapshotOf(version1("a", 1, "A")), snapshotOf(inTarget))
		if len(p.conflicts) != 1 || !strings.Contains(p.conflicts[0], want) {
			t.Errorf("got %q, want %q", p.conflicts, want)
		}
	}
	if p := newPlan(snapshotOf(version1("a", 1, "A")), snapshotOf(version1("b", 1, "A"))); len(p.conflicts) != 0 || len(p.register) != 1 {
		t.Errorf("one schema in two subjects: %+v", p)
	}
}

func FuzzParseReference(f *testing.F) {
	f.Add("https://shop.test/a.json=:.context:a=b:12")
	f.Add("a=:1")
	f.Fuzz(func(t *testing.T, text string) {
		ref, err := parseReference(text)
		if err != nil {
			return
		}
		again, err := parseReference(fmt.Sprintf("%s=%s:%d", ref.Name, ref.Subject, ref.Version))
		if err != nil || again != ref || ref.Name == "" || ref.Subject == "" || ref.Version < 1 {
			t.Errorf("%q is %+v, and then %+v, %v", text, ref, again, err)
		}
	})
}
