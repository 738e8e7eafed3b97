package health

import (
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestLaterOverridesWin(t *testing.T) {
	rules, err := ParseRules("*.for=2s, disk-low.threshold = 20", "disk-low.for=1h,disk-low.keep=0s,disk-low.severity=critical,no-controller.enabled=false,")
	if err != nil {
		t.Fatal(err)
	}
	i, _ := findRule(rules, DiskLow)
	if r := rules[i]; r.Threshold != 20 || r.ForMs != 3600_000 || r.KeepMs != 0 || r.Severity != Critical || !r.Enabled {
		t.Errorf("%+v", r)
	}
	if r := rules[0]; r.ForMs != 2000 || r.Enabled {
		t.Errorf("%+v", r)
	}
}

func TestInvalidRuleIsRejectedByName(t *testing.T) {
	for _, entry := range []string{
		"disk-lwo.for=1s", "disk-low", "disk-low.for", "disk-low.for=5", "disk-low.for=-1s", "disk-low.keep=25h", "disk-low.color=red",
		"disk-low.threshold=101", "disk-low.threshold=1.5", "disk-full.threshold=1", "disk-low.enabled=no", "disk-low.severity=page", "*.threshold=1",
	} {
		name, _, _ := strings.Cut(entry, ".")
		rules, err := ParseRules(entry + ",no-controller.for=1ms")
		if err == nil || !strings.Contains(err.Error(), `"`+name+`"`) || rules[0].ForMs != 1 {
			t.Errorf("%s: %v, and the valid entry gave %+v", entry, err, rules[0])
		}
	}
	if _, err := ParseRules(strings.Repeat("*.for=1s,", 10_000)); err == nil {
		t.Error("an oversized list was accepted")
	}
}

func TestInvalidSilenceIsRejected(t *testing.T) {
	for _, entry := range []string{"id=a", "endsAt=1", "id=a&endsAt=1&nod=1", "id=a&endsAt=1&node=-1", "id=a&endsAt=1&node=1&node=2", "id=a&endsAt=1&kind=x", "id=%"} {
		if silences, err := ParseSilences(entry); err == nil || len(silences) > 0 {
			t.Errorf("%s: %v, %v", entry, silences, err)
		}
	}
}

func FuzzSettings(f *testing.F) {
	f.Add("disk-low.threshold=20,*.for=1m")
	f.Add(Silence{ID: "a", Kind: DiskLow, Node: new(int32(0)), Group: "a,b&c=<d>", EndsAt: 5, Comment: "x\ny"}.Encode())
	f.Fuzz(func(t *testing.T, text string) {
		rules, _ := ParseRules(text)
		for _, r := range rules {
			if min(r.ForMs, r.KeepMs, r.Threshold) < 0 {
				t.Fatalf("%+v", r)
			}
		}
		silences, _ := ParseSilences(text)
		for _, s := range silences {
			if again, err := parseSilence(s.Encode()); err != nil || !reflect.DeepEqual(again, s) || strings.Contains(s.Encode(), ",") {
				t.Fatalf("%+v became %+v: %v", s, again, err)
			}
		}
	})
}

func TestStatusTravelsInDescribeLogDirs(t *testing.T) {
	if !IsRequest(NewRequest()) || IsRequest(&kmsg.DescribeLogDirsRequest{}) {
		t.Error("only a tagged request asks for the status")
	}
	want := &Status{Node: 2, Problems: []Problem{{Kind: DiskFull, Resource: Resource{Node: new(int32(0))}}}}
	resp := want.Response(NewRequest())
	if got, err := StatusOf(resp); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, %v", got, err)
	}
	resp.UnknownTags.Set(statusTag, []byte("{"))
	if _, err := StatusOf(resp); err == nil {
		t.Error("a malformed status was accepted")
	}
}
