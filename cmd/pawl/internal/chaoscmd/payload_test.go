package chaoscmd

import (
	"bytes"
	"io"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
)

// payloadFiles are the schemas and the input files of these tests.
var payloadFiles = map[string]string{
	"id.avsc":       `{"type":"record","name":"R","fields":[{"name":"id","type":"long"}]}`,
	"nullable.avsc": `{"type":"record","name":"R","fields":[{"name":"id","type":["null","long"]},{"name":"note","type":"string","default":"none"}]}`,
	"string.avsc":   `"string"`,
	"id.proto":      `syntax = "proto3"; message R { int64 id = 1; } message Order { int64 order_id = 1; }`,
	"id.json":       `{"type":"object","required":["id"]}`,
	"small.json":    `{"properties":{"id":{"maximum":5}}}`,

	"orders":   `{"order_id":1}` + "\n" + `{"orderId":2}`,
	"misfit":   `{"id":1}` + "\n\n" + `{"id":"two"}`,
	"same":     `{"id":1}` + "\n" + `{"id":{"long":1}}`,
	"twice":    `{"id":1}` + "\n" + `{"id":1}`,
	"padded":   `{"id":" 1"}`,
	"keyed":    `{"pawl_record":1,"key":"\"a\"","value":"{\"id\":1}","headers":[{"key":"__value_schema_id","value":"old"},{"key":"h","value":"1"}]}`,
	"exported": `{"pawl_record":1,"value_base64":"AAAAAAEO","value_decoded":{"id":7}}`,
	"two":      `{"pawl_record":1,"value":"v","headers":[{"key":"id","value":"1"}]}` + "\n" + `{"pawl_record":1,"value":"v","headers":[{"key":"id","value":"2"}]}`,
	"binary":   `{"pawl_record":1,"key_base64":"AP////8B","value_base64":"AAAAAAAAAAc="}`,
}

func writePayloadFiles(t *testing.T, dir string) {
	for name, text := range payloadFiles {
		if err := os.WriteFile(dir+"/"+name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// wantRun returns a test of a short run with further arguments.
func wantRun(args string, code int, patterns ...string) func(*testing.T, string) {
	return func(t *testing.T, dir string) {
		writePayloadFiles(t, dir)
		wantExit(t, dir, short+args, code, patterns...)
	}
}

// register returns the flag --setup for arguments of the form SUBJECT=FILE.
func register(schemas ...string) string {
	var commands []string
	for _, s := range schemas {
		commands = append(commands, "pawl schema register "+strings.Replace(s, "=", " --file ", 1))
	}
	return "--setup '" + strings.Join(commands, " && ") + "' "
}

func TestPayloads(t *testing.T) {
	const crash, copies, converts = "--faults crash ", " -- pawl payload-program copy", " -- pawl payload-program convert"
	avro := register("input-value=id.avsc")
	concurrently(t, map[string]func(*testing.T, string){
		"Avro to a union":     wantRun(crash+register("input-value=id.avsc", "output-value=nullable.avsc")+"--encode --match json:id --ordered"+converts, 0, `ok: \d+ records in`),
		"Avro to Protobuf":    wantRun(crash+register("input-value=id.avsc", "output-value=id.proto")+"--encode --match json:id"+converts, 0),
		"whole decoded value": wantRun(crash+register("input-value=id.json", "output-value=id.avsc")+"--encode"+converts, 0),
		"changed value": wantRun(crash+register("input-value=id.avsc", "output-value=nullable.avsc")+"--encode"+converts, 1,
			`\d+ lost, \d+ unexpected`, `\S+ {"id":{"long":\d+},"note":"none"}`),
		"lost record is traced": wantRun("--faults rejected-produce "+register("input-value=id.avsc", "output-value=id.proto")+
			"--encode --match json:id -- pawl payload-program careless", 1, `records? lost, from input/.*:\n  \d+\n`, `Produce output/.*INVALID_RECORD`),
		"message type and subject": wantRun(crash+register("s=id.proto")+
			"--encode --value-subject s --value-message Order --file orders --match json:order_id"+copies, 0, "ok: 2 records in"),
		"a schema for each input": wantRun(crash+register("a-value=id.avsc", "b-value=id.proto")+
			`--input a,b --encode --output output --check 'grep -c "b.*decoded.:{.id.:.2.}" $CHAOS_DIR/input.jsonl'`+copies, 0),
		"keys, in two runs": wantRun(crash+register("input-key=string.avsc", "input-value=id.avsc")+`--seeds 1-2 --encode --encode-key --file keyed --ordered --output output `+
			`--check 'grep -F "\"headers\":[{\"key\":\"h\",\"value\":\"1\"}],\"key_decoded\":\"a\"" $CHAOS_DIR/input.jsonl'`+copies, 0, "seed 2: ok"),
		"filter and check": wantRun(crash+avro+`--encode --partitions 1 --output output --filter "grep -v 'value_decoded.:{.id.:2}'" --check 'echo input/0@0; false'`+copies, 1,
			`unexpected:\n  \S+ {"id":2}`, `named by --check.*:\n  \S+ {"id":1}`),
		"input that is already encoded":      wantRun(crash+avro+"--file exported --match json:id"+copies, 0, "ok: 1 record in"),
		"bytes that resemble a schema id":    wantRun(crash+"--file binary"+copies, 0, "ok: 1 record in"),
		"own requests are not the program's": wantRun("--faults registry-outage "+avro+"--encode --match json:id"+copies, 2, "registry-outage had no effect"),
		"registry outage": wantRun("--faults registry-outage "+register("input-value=id.avsc", "output-value=id.proto")+"--encode --match json:id"+converts, 0,
			"by itself: [1-9]"),

		// The program false would fail the run in another way, so these errors precede its start.
		"misfit":            wantRun(avro+"--encode --file misfit -- false", 2, "error: misfit:3: value: .*does not match its schema"),
		"equal once read":   wantRun(register("input-value=nullable.avsc")+"--encode --file same -- false", 2, "error: same:1 and same:2 have the same"),
		"absent field":      wantRun(avro+"--encode --file twice --match json:other -- false", 2, "error: twice:1: the record has no json:other"),
		"unknown schema id": wantRun("--file exported --match json:id -- false", 2, "error: exported:1: the value cannot be decoded.*id 1: schema not found"),
		"no schema":         wantRun("--encode -- false", 2, `error: subject "input-value".*register schemas in --setup`),
		"generated misfit":  wantRun(register("input-value=string.avsc")+"--encode -- false", 2, "does not fit the schema for input, so give --file"),

		"later generated misfit": wantRun(crash+register("input-value=small.json")+"--encode --recovery 0"+copies, 2, "error: feed input: record 6: value: "),
	})
}

func TestSinks(t *testing.T) {
	const (
		table  = `--setup 'touch $CHAOS_DIR/rows' `
		crash  = table + "--faults crash "
		all    = `--sink 'cat $CHAOS_DIR/rows' `
		stores = " -- pawl payload-program store"
		breaks = `--break 'cd $CHAOS_DIR; mv rows away' `
	)
	concurrently(t, map[string]func(*testing.T, string){
		"correct": wantRun(crash+`--aborted-input --expect exactly-once --sink 'echo notice >&2; echo; sort -u $CHAOS_DIR/rows | sed "s/^/ /"'`+stores, 0,
			`ok: \d+ records in, \d+ out`, `order, and effects other than the ids in the sink`),
		"lost": wantRun(table+all+"--faults crash-after-commit -- pawl payload-program early-store", 1, `violation: \d+ lost`,
			`fault crash-after-commit`, `app1#\d Fetch input/`, `OffsetCommit input/`, "committed, but it is not in the sink. The process ended at its commit",
			`failures of the sink or another dependency \(--break`),
		// The program recovers only if a process of --restore outlives that command.
		"failing dependency and allowed duplicates": wantRun(table+breaks+`--restore 'cd $CHAOS_DIR; (sleep 0.2; mv away rows) &' --faults dependency-outage --outage 2s `+
			`--sink 'sed p $CHAOS_DIR/rows'`+stores, 0, "by itself: [1-9]", `Not checked:\n(.*\n)*  duplicates`),
		"commit after a failed insert": func(t *testing.T, dir string) {
			output := wantExit(t, dir, short+table+all+breaks+`--restore 'cd $CHAOS_DIR; mv away rows' --faults dependency-outage --outage 1h -- pawl payload-program careless-store`, 1,
				`violation: \d+ lost`, `fault dependency-outage`, `app1#1 \| stored a batch: open .*no such file`, "The dependency was broken between the fetch and the commit")
			kept := regexp.MustCompile(`kept in (\S+):`).FindStringSubmatch(output)[1]
			wantFile(t, kept+"/program/rows", `\d\n`)
			wantFile(t, kept+"/program.log", `\ds  app1#1 \| stored a batch: <nil>`)
		},
		"aborted input": wantRun(crash+all+"--aborted-input -- pawl payload-program dirty-store", 1, `violation: \d unexpected`, `Fetch .*input/`, "Set isolation.level=read_committed"),
		"rows that appear only at shutdown": wantRun(`--setup 'cd $CHAOS_DIR; touch rows saved' --faults lost-ack --sink 'cat $CHAOS_DIR/saved' `+
			`-- sh -c 'cd $CHAOS_DIR; trap "cp rows saved" TERM; pawl payload-program store'`, 0, "no violation is certain, so the faults go on", "1 fault"),
		// The second --setup fails, which spares the test an hour of faults.
		"rows that wait for the end of the file": wantRun(`--setup 'touch $CHAOS_DIR/rows; mkdir once' --faults crash --recovery 0 --duration 1h --file two `+
			`--match header:id --sink 'cd $CHAOS_DIR; ! grep -q 2 rows || cat rows'`+stores, 2, "the run is repeated with all its faults", "error: --setup"),
		"--break fails": wantRun(table+all+"--faults dependency-outage --break 'echo denied; exit 3' --restore 'echo also; exit 4'"+stores, 2,
			"error: --break: the state of the dependency is unknown: exit status 3: denied", "--restore: .*unknown: exit status 4: also"),
		"duplicates": wantRun(table+all+"--seeds 1-9 --faults duplicate-delivery --expect exactly-once"+stores, 1,
			`violation: \d+ duplicated`, `Fetch input/`, "Make the write idempotent"),
		"filter":     wantRun(crash+`--filter "grep -v '[7]}'" --sink 'sed /7$/d $CHAOS_DIR/rows'`+stores, 0, `\d+ selected`),
		"unexpected": wantRun(crash+all+`--filter "grep -v '[7]}'"`+stores, 1, `violation: \d+ unexpected`, `\n  \d*7\n`),
		"other ids":  wantRun(crash+all+"--match value"+stores, 1, "No line of --sink matches the input. Each must be the value of"),
		"with check": wantRun(crash+all+"--check false"+stores, 1, "violation: --check failed"),
		"encoded":    wantRun(`--setup 'touch $CHAOS_DIR/rows; pawl schema register input-value --file id.proto' --encode --faults crash `+all+stores, 0),
		"a partition whose records are stored has not stalled": wantRun(crash+all+"--recovery 10s -- pawl payload-program store-only", 0,
			"the pending records needed no further output"),

		"fails at the start": wantRun(all+stores, 2, "error: --sink: .*unknown: exit status 1: .*No such file.*create the sink in --setup"),
		"fails after all ids": wantRun(crash+`--json --sink 'cat $CHAOS_DIR/rows; ! test -s $CHAOS_DIR/rows'`+stores, 2,
			`"verdict":"error","summary":"--sink: the contents of the sink are unknown: exit status 1: no message"`),
		"hangs after all ids": wantRun(crash+`--timeout 15s --sink 'cat $CHAOS_DIR/rows; ! test -s $CHAOS_DIR/rows || sleep 200'`+stores, 2,
			"error: --sink: .*unknown: still running after --timeout 15s"),
		"endless":                wantRun(crash+"--sink yes"+stores, 2, "error: --sink: .*printed more than 100000 lines"),
		"rows of an earlier run": wantRun(crash+"--sink 'seq 3'"+stores, 2, `error: --sink prints 3 ids before any input, such as "1"`),
	})
}

func TestRestoreThatHangsLeavesTheDependencyUnknown(t *testing.T) {
	r := &run{options: &options{breakCommand: "true", restoreCommand: "sleep 200", timeout: 10 * time.Millisecond}, root: t.TempDir()}
	const want = "--restore: the state of the dependency is unknown: still running after --timeout 10ms"
	if err := r.dependency(t.Context()).Restore(); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestBadPayloadAndSinkFlags(t *testing.T) {
	t.Chdir(t.TempDir())
	writePayloadFiles(t, ".")
	for line, want := range map[string]string{
		"--sink=":                                        "needs a command",
		"--sink true --output a":                         "not both",
		"--sink true --ordered":                          "excludes --ordered",
		"--sink true --fan-out":                          "needs several topics",
		"--sink true --input=":                           "an empty --input excludes --sink",
		"--sink true --file orders":                      "orders:1: the record has no json:id",
		"--sink true --file padded":                      "padded:1: --sink cannot print the id",
		"--sink true --file twice --expect exactly-once": "twice:1 and twice:2 have the same json:id",
		"--encode --input=":                              "an empty --input excludes",
		"--encode-key":                                   "needs --file",
		"--value-subject s":                              "needs --encode",
	} {
		var stderr strings.Builder
		app := cli.New(nil, io.Discard, &stderr, os.Getenv)
		root := app.Root()
		root.AddCommand(Command(app))
		if code := app.Execute(t.Context(), root, strings.Fields("chaos "+line+" -- sh")); code != cli.ExitUsage || !strings.Contains(stderr.String(), want) {
			t.Errorf("%s: exit code %d and %q, want %q", line, code, &stderr, want)
		}
	}
}

func TestFieldOfEachFormat(t *testing.T) {
	for _, test := range []struct {
		format               schema.Format
		document, path, want string // want is empty if there is no such field
	}{
		{schema.Avro, `{"id":{"long":7}}`, "id", "7"},
		{schema.Avro, `{"id":{"long":7}}`, "id.long", "7"},
		{schema.Avro, `{"id":{"shop.Code":"A"}}`, "id", "A"},
		{schema.Avro, `{"id":{"value":7}}`, "id", "map[value:7]"},
		{schema.Avro, `{"id":null}`, "id", ""},
		{schema.Avro, `{"op":"c","after":{"shop.Row":{"id":{"string":"a"}}}}`, "after.id", "a"},
		{schema.Avro, `{"op":"c","after":{"id":7}}`, "id", ""},
		{schema.Protobuf, `{"lineItem":{"orderId2":"7"}}`, "line_item.order_id_2", "7"},
		{schema.Protobuf, `{"orderId":"7"}`, "orderId", "7"},
		{schema.JSON, `{"orderId":7}`, "order_id", ""},
		{schema.JSON, `{"wrapper":{"id":7}}`, "id", ""},
	} {
		got, ok := jsonField([]byte(test.document), test.path, test.format)
		if ok != (test.want != "") || ok && got != test.want {
			t.Errorf("%s of the %s value %s is %q, %v; want %q", test.path, test.format, test.document, got, ok, test.want)
		}
	}
}

// FuzzRowIDs checks that isRowID accepts exactly the ids that --sink can print, wherever its output is split.
func FuzzRowIDs(f *testing.F) {
	for _, id := range []string{"7", "", " 7", "a\nb", "a b", "7\r"} {
		f.Add(id, 1)
	}
	f.Fuzz(func(t *testing.T, id string, split int) {
		line := []byte(id + "\r\n")
		split = int(uint(split) % uint(len(line)))
		ids := idBuffer{maxLines: len(line)}
		ids.Write(line[:split])
		ids.Write(line[split:])
		rows := ids.rows()
		if returned := len(rows) == 1 && bytes.Equal(rows[0].Value, []byte(id)); returned != isRowID(id) {
			t.Errorf("isRowID(%q) is %v, but the rows are %v", id, !returned, rows)
		}
	})
}
