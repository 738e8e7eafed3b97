package cli

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

// indent reformats each line as jq does by default.
func indent(t *testing.T, lines, unit string) string {
	var out bytes.Buffer
	for line := range strings.Lines(lines) {
		if err := json.Indent(&out, []byte(line), "", unit); err != nil {
			t.Fatal(err)
		}
	}
	return out.String()
}

func TestExportIsNeverStoredAsValues(t *testing.T) {
	p := cluster(t)
	p.line("topic create orders --partitions 1")
	p.ok("a:1\nb:2\n", "produce", "orders", "--key-separator", ":")
	export := p.ok("", "consume", "orders", "--until-end", "--json")
	array := "[" + strings.Replace(export, "\n", ",", 1)[:len(export)-1] + "]\n"
	const sorted = `{"headers":[{"key":"h","value":"v"}],"key":"a","pawl_record":1,"value":"1"}` + "\n"
	document := indent(t, `{"a":{"b":1}}`+"\n"+`["pawl"]`+"\n", "  ")
	asValues := func(lines string) string {
		return "=" + strings.ReplaceAll(strings.TrimSuffix(lines, "\n"), "\n", ";=") + ";"
	}
	for i, c := range []struct{ input, flags, records, failure string }{
		{input: export, flags: "--json", records: "a=1;b=2;"},
		{input: "\ufeff" + strings.Replace(export, "\n", "\n\n\ufeff", 1), flags: "--json", records: "a=1;b=2;"},
		{input: indent(t, export, "  "), flags: "--json", failure: "line 1: an export begins here that is indented"},
		{input: indent(t, export, "\t"), failure: "jq -c"},
		{input: indent(t, export, ""), flags: "--records", failure: "jq -c"},
		{input: indent(t, sorted, "  "), flags: "--json", failure: "jq -c"},
		{input: indent(t, array, "  "), flags: "--json", failure: "jq -c '.[]'"},
		{input: array, flags: "--json", failure: "jq -c '.[]'"},
		{input: export, failure: "line 1: it is an exported record: to copy its key, value, headers and timestamp, give --json"},
		{input: export, flags: "--json --key-separator :", failure: "without --key-separator"},
		{input: export + "warning: text\n", flags: "--json", records: "a=1;b=2;", failure: "line 3: it is not an exported record, as line 1 is"},
		{input: export + `{"pawl_rec`, flags: "--json", records: "a=1;b=2;", failure: "line 3"},
		{input: `{"value":"\udcff"}`, flags: "--records", failure: "base64"},
		{input: export, flags: "--raw", records: asValues(export)},
		{input: document + "{\n  1", flags: "--json", records: asValues(document + "{\n  1")},
	} {
		topic := fmt.Sprint("copy", i)
		p.line("topic create " + topic + " --partitions 1")
		code, _, stderr := p.run(c.input, strings.Fields("produce "+topic+" "+c.flags)...)
		if (code == ExitOK) != (c.failure == "") || !strings.Contains(stderr, c.failure) {
			t.Errorf("%q with %q: got exit %d and %q, want the failure %q", c.input, c.flags, code, stderr, c.failure)
		}
		if got := p.ok("", "consume", topic, "--until-end", "--format", "%k=%v;"); got != c.records {
			t.Errorf("%q with %q: stored %q, want %q", c.input, c.flags, got, c.records)
		}
	}
}

func TestExportNamesWhatAnOpenTransactionWithholds(t *testing.T) {
	p, _ := realCluster(t)
	p.line("topic create orders --partitions 1")
	p.openTxn("billing", "open")
	p.ok("1\n2\n3\n4\n5\n", "produce", "orders")
	const note = "of partition 0 are left out, because a transaction is open at offset 0: repeat the command once it has ended; see pawl txn list"
	p.warns("consume orders --until-end --json", "offsets 0-5 "+note)
	p.warns("consume orders --until-end --from 4", "offsets 4-5 "+note)
	p.warns("consume orders --last 2", "offsets 0-5 "+note)
	p.expect("txn list", "billing")
	p.expect("consume orders --until-end --isolation read_uncommitted", "^open 1 2 3 4 5$")
}

func TestCopySaysThatTimestampsAreReplaced(t *testing.T) {
	p, _ := realCluster(t)
	p.line("topic create copy --config message.timestamp.type=LogAppendTime")
	code, _, stderr := p.run(`{"pawl_record":1,"timestamp":5,"value":"a"}`, "produce", "copy", "--json")
	if code != ExitOK || !strings.Contains(stderr, "lost their timestamps") {
		t.Errorf("exit %d: %s", code, stderr)
	}
}

func TestCopyOfARecordWithoutATimestampIsNotTooOld(t *testing.T) {
	p := cluster(t)
	p.line("topic create t --config retention.ms=1d")
	p.ok(`{"pawl_record":1,"value":"v","timestamp":-1}`, "produce", "t", "--json")
	p.expect("consume t --until-end --json", `"timestamp":-1,`)
}

func TestInexactCopyWarns(t *testing.T) {
	p := cluster(t)
	url, _ := stubRegistry(t)
	registry := " --registry " + url
	p.line("topic create orders --partitions 1")
	p.ok(`"a"|{"id":1}`+"\n"+`"b"|{"id":2}`, strings.Fields("produce orders --encode --encode-key --key-separator |"+registry)...)
	export := func(flags string) string {
		return p.ok("", strings.Fields("consume orders --until-end --json "+flags)...)
	}
	exact, values, both := export(""), export("--decode"+registry), export("--decode --decode-key"+registry)
	const untagged = `{"key":"a","value":null,"headers":null}` + "\n" + `{"key":"b","value":"1","headers":null}` + "\n"
	for _, c := range []struct{ input, flags, warning string }{
		{values, "--json", "line 1 has a decoded value"},
		{values, "--records", "give --encode,"},
		{both, "--json --encode" + registry, "give --encode-key,"},
		{untagged, "--json", "give --records"},
		{indent(t, untagged, "  "), "--json", "line 1 looks like a record"},
		{exact, "--json", ""},
		{both, "--json --encode --encode-key" + registry, ""},
		{untagged, "--records", ""},
		{untagged, "--json --raw", ""},
		{`{"sensor":"a","value":"1"}`, "--json", ""},
	} {
		code, _, stderr := p.run(c.input, strings.Fields("produce orders "+c.flags)...)
		if code != ExitOK || strings.Count(stderr, "warning: line") != min(len(c.warning), 1) || !strings.Contains(stderr, c.warning) {
			t.Errorf("%q with %s: got exit %d and %q, want only the warning %q", c.input, c.flags, code, stderr, c.warning)
		}
	}
}
