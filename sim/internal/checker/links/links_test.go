package links

import (
	"strconv"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim/internal/checker/cleanup"
	"github.com/pawlbroker/pawl/storage/record"
)

// records parses words of the form offset:key=value. Some values stand for a kind of record.
func records(text string) (list []*cleanup.Record) {
	states := map[string]cleanup.State{"open": cleanup.Open, "aborted": cleanup.Aborted, "marker": cleanup.Marker}
	for word := range strings.FieldsSeq(text) {
		number, rest, _ := strings.Cut(word, ":")
		key, value, _ := strings.Cut(rest, "=")
		offset, _ := strconv.Atoi(number)
		r := &cleanup.Record{State: states[value]}
		r.Offset, r.Key, r.Value = record.Offset(offset), []byte(key), []byte(value)
		switch value {
		case "null":
			r.Value = nil
		case "local":
			r.Value = []byte(LocalPrefix)
		case "later":
			r.Value, r.Timestamp = []byte("1"), 1
		case "header":
			r.Value, r.RawHeaders = []byte("1"), []byte{0, 0}
		}
		list = append(list, r)
	}
	return list
}

func expect(t *testing.T, name string, got *Failure, want string) {
	t.Helper()
	if (got == nil) != (want == "") || got != nil && got.Check != want {
		t.Errorf("%s: got %#v, want %q", name, got, want)
	}
}

func TestVerify(t *testing.T) {
	for _, tc := range []struct {
		name, source, mirror string
		with                 Mirror
		end                  record.Offset
		want                 string
	}{
		{name: "prefix", source: "0:a=1 1:a=aborted 2:=marker 3:b=1 4:b=2", mirror: "0:a=1 3:b=1", end: 4},
		{name: "key", source: "0:a=1", mirror: "0:b=1", want: CheckEqual},
		{name: "value", source: "0:a=", mirror: "0:a=null", want: CheckEqual},
		{name: "timestamp", source: "0:a=1", mirror: "0:a=later", want: CheckEqual},
		{name: "headers", source: "0:a=1", mirror: "0:a=header", want: CheckEqual},
		{name: "duplicate", source: "0:a=1", mirror: "0:a=1 1:a=1", want: CheckEqual},
		{name: "aborted", source: "0:a=aborted", mirror: "0:a=aborted", want: CheckCommitted},
		{name: "undecided", source: "0:a=open", mirror: "0:a=open", want: CheckCommitted},
		{name: "undecided is skipped", source: "0:a=open", end: 1, want: CheckComplete},
		{name: "hole", source: "0:a=1 1:a=2", mirror: "1:a=2", want: CheckComplete},
		{name: "deleted", source: "0:a=1 1:a=2", mirror: "1:a=2", with: Mirror{SourceStart: 1}},
		{name: "compacted", source: "0:a=1 1:a=2", mirror: "1:a=2", with: Mirror{Compacted: true}},
		{name: "last value", source: "0:a=1 1:a=aborted", end: 2, with: Mirror{Compacted: true}, want: CheckComplete},
		{name: "cutover", source: "0:a=1 1:a=2", mirror: "0:a=1 1:=local 2:=local", end: 3, with: Mirror{Writable: true}},
		{name: "early producer", mirror: "0:=local", want: CheckOneWriter},
		{name: "late link", source: "0:a=1 1:a=2", mirror: "0:=local 1:a=2", with: Mirror{Writable: true}, want: CheckOneWriter},
		{name: "old history", source: "0:a=1 1:a=2 1:b=1 2:b=2", mirror: "0:a=1 1:a=2"},
		{name: "spliced", source: "0:a=1 1:a=2 1:b=1 2:b=2", mirror: "0:a=1 1:a=2 2:b=2", want: CheckDivergence},
		{name: "copied again", source: "0:a=1 1:a=2", mirror: "0:a=1 1:a=2 1:a=2"},
	} {
		tc.with.Source, tc.with.Records = records(tc.source), records(tc.mirror)
		expect(t, tc.name, tc.with.Verify(tc.end), tc.want)
	}
}

func TestLossesMustBeReported(t *testing.T) {
	m := Mirror{Source: records("0:a=1 1:a=2 2:a=3"), Records: records("2:a=3"), SourceStart: 2}
	expect(t, "below the start", m.VerifyLosses(2, Losses{}), "")
	expect(t, "reported", m.VerifyLosses(0, Losses{Offsets: 2, Below: 2}), "")
	expect(t, "too few", m.VerifyLosses(0, Losses{Offsets: 1, Below: 2}), CheckComplete)
	expect(t, "too many", m.VerifyLosses(0, Losses{Offsets: 3, Below: 3}), CheckComplete)
	expect(t, "deletion", m.VerifyDeletion(2), "")
	expect(t, "deletion of a live record", m.VerifyDeletion(3), CheckStart)

	m = Mirror{Source: records("0:a=1 1:a=null"), Compacted: true}
	expect(t, "neither value nor tombstone", m.VerifyLosses(0, Losses{}), "")
	m.Records = records("0:a=1")
	expect(t, "missed tombstone", m.VerifyLosses(0, Losses{}), CheckLastValues)
	expect(t, "reported tombstone", m.VerifyLosses(0, Losses{Tombstones: true}), "")
}

func TestAcknowledgedRecordMustFollowTheCopy(t *testing.T) {
	m := Mirror{Records: records("0:a=1 1:=local")}
	expect(t, "appended", m.VerifyAcknowledged(1, []byte(LocalPrefix)), "")
	expect(t, "taken for a duplicate", m.VerifyAcknowledged(0, []byte(LocalPrefix)), CheckLocal)
}

func TestStateWithin(t *testing.T) {
	before, after := State{"end": 5, "schema": 1}, State{"end": 6, "schema": 1}
	expect(t, "equal", after.Within(CheckPromotion, before, after), "")
	for _, s := range []State{{"end": 4, "schema": 1}, {"end": 7, "schema": 1}, {"end": 5}, {"end": 5, "schema": 1, "acl": 1}} {
		expect(t, "different", s.Within(CheckPromotion, before, after), CheckPromotion)
	}
}
