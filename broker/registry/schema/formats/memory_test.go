package formats

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/internal/sys/memory"
)

// These tests compare what the formats charge with the memory that they take for their most expensive inputs.

// slackBytes allows for the libraries' pools and tables.
const slackBytes = 256 << 10

// stopsTheWorld reports whether collections stop the program. If not, it runs the test in a process where they do. A
// concurrent collection counts all that is allocated meanwhile as reachable, which depends on the machine's load.
func stopsTheWorld(t *testing.T) bool {
	const setting = "gcstoptheworld=1"
	if os.Getenv("GODEBUG") == setting {
		return true
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.v", fmt.Sprint("-test.short=", testing.Short()), "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), "GODEBUG="+setting, "GOMAXPROCS=1")
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Error(err)
	}
	return false
}

func liveBytes() int {
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(sample)
	return int(sample[0].Value.Uint64())
}

func collect() int {
	runtime.GC()
	runtime.GC() // empties the pools
	return liveBytes()
}

// measure returns what compute has charged, and what it takes.
func measure(t *testing.T, compute func(*memory.Allowance) error) (charged, peak int, err error) {
	err = memory.Run(t.Context(), func(a *memory.Allowance) error {
		defer func() { charged = a.PeakBytes() }()
		return compute(a)
	})
	if errors.Is(err, memory.ErrLimit) {
		t.Fatal(err)
	}
	return charged, peakBytes(func() { _ = compute(nil) }), err
}

// peakBytes returns the most reachable memory that frequent collections find while f runs.
func peakBytes(f func()) (peak int) {
	defer debug.SetGCPercent(debug.SetGCPercent(15))
	before, done := collect(), make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	for {
		select {
		case <-done:
			return max(peak, liveBytes()-before)
		case <-time.After(100 * time.Microsecond):
			peak = max(peak, liveBytes()-before)
		}
	}
}

// series joins n copies of item, in which # stands for a number from 1 to n.
func series(n int, item, separator string) string {
	items := make([]string, n)
	for i := range items {
		items[i] = strings.ReplaceAll(item, "#", strconv.Itoa(i+1))
	}
	return strings.Join(items, separator)
}

func array(n int, item string) string    { return "[" + series(n, item, ",") + "]" }
func object(n int, member string) string { return "{" + series(n, member, ",") + "}" }
func quoted(n int, text string) string   { return `"` + strings.Repeat(text, n) + `"` }

func avroRecord(fields string) string { return `{"type":"record","name":"R","fields":` + fields + `}` }
func avroArray(items string) string   { return `{"type":"array","items":` + items + `}` }

func protoFile(fields string, imports ...string) string {
	text := `syntax = "proto3";`
	for _, name := range imports {
		text += `import "google/protobuf/` + name + `.proto";`
	}
	return text + "message M {" + fields + "}"
}

const draft2020 = `"$schema":"https://json-schema.org/draft/2020-12/schema",`

func TestChargesCoverRecords(t *testing.T) {
	if !stopsTheWorld(t) {
		return
	}
	const n = 15_000
	long := strings.Repeat("n", 400)
	for i, c := range []struct {
		name       string
		format     schema.Format
		text, json string
		valid      bool
	}{
		{"small objects", schema.JSON, `{"items":{"properties":{"a":{"type":"integer"}}}}`, array(n, `{"a":1}`), true},
		{"objects of nine", schema.JSON, `{}`, array(n/4, object(9, `"#":1`)), true},
		{"numbers", schema.JSON, `{"uniqueItems":true}`, array(2*n, `#`), true},
		{"wrong items", schema.JSON, `{"items":{"type":"string"}}`, array(5*n, `1`), false},
		{"wrong members", schema.JSON, `{"additionalProperties":{"minimum":2,"maximum":0,"multipleOf":7}}`, object(n/4, `"#":1`), false},
		{"wrong names", schema.JSON, `{"propertyNames":{"maxLength":0,"pattern":"x"}}`, object(n/2, `"#":1`), false},
		{"deep errors", schema.JSON, `{"items":{"$ref":"#"},"additionalProperties":{"type":"null"}}`, strings.Repeat("[", 90) + object(n/8, `"#":1`) + strings.Repeat("]", 90), false},
		{"contains", schema.JSON, `{"contains":{"anyOf":` + array(9, `{"type":"string"}`) + `}}`, array(n, `null`), false},
		{"unevaluated", schema.JSON, `{` + draft2020 + `"allOf":[{"allOf":[{}]}],"unevaluatedItems":false}`, array(n, `1`), false},
		{"format", schema.JSON, `{"format":"json-pointer"}`, quoted(20*n, "/"), true},
		{"quoted value", schema.JSON, `{"pattern":"^x"}`, quoted(20*n, "\x7f"), false},
		{"numbers", schema.Avro, avroArray(`"double"`), array(2*n, `1`), true},
		{"map", schema.Avro, `{"type":"map","values":"int"}`, object(n, `"#":1`), true},
		{"defaults and names", schema.Avro, avroArray(avroRecord(`[{"name":"` + long + `","type":"string","default":"` + long + `"}]`)), array(n/8, `{}`), true},
		{"escapes", schema.Avro, `"bytes"`, quoted(20*n, `\u0000`), true},
		{"high bytes", schema.Avro, `"bytes"`, quoted(50*n, `ÿ`), true},
		{"messages", schema.Protobuf, protoFile("repeated M m = 1; int32 a = 2;"), `{"m":` + array(n/2, `{"a":1}`) + `}`, true},
		{"maps", schema.Protobuf, protoFile("repeated M m = 1; map<int32, int32> a = 2;"), `{"m":` + array(n/4, `{"a":{"1":1}}`) + `}`, true},
		{"numbers", schema.Protobuf, protoFile("repeated int64 m = 1;"), `{"m":` + array(2*n, `1`) + `}`, true},
		{"defaults and names", schema.Protobuf, protoFile("repeated M m = 1; int32 " + long + " = 2;"), `{"m":` + array(n/4, `{}`) + `}`, true},
		{"escapes", schema.Protobuf, protoFile("string m = 1;"), `{"m":` + quoted(20*n, `\u0000`) + `}`, true},
		{"struct", schema.Protobuf, protoFile("google.protobuf.Value m = 1;", "struct"), `{"m":` + array(n/16, `[{"":{"":1}}]`) + `}`, true},
		{"wrappers", schema.Protobuf, protoFile("repeated google.protobuf.Int32Value m = 1;", "wrappers"), `{"m":` + array(n/2, `1`) + `}`, true},
		{"field mask", schema.Protobuf, protoFile("google.protobuf.FieldMask m = 1;", "field_mask"), `{"m":"` + series(2*n, "a", ",") + `"}`, true},
	} {
		if testing.Short() && i%8 != 0 {
			continue
		}
		t.Run(fmt.Sprint(c.format, " ", c.name), func(t *testing.T) {
			s, err := Parse(schema.Source{Format: c.format, Text: c.text})
			if err != nil {
				t.Fatal(err)
			}
			check := func(name string, operation func(schema.Schema) ([]byte, error)) {
				charged, peak, err := measure(t, func(a *memory.Allowance) error {
					_, err := operation(s.Within(a))
					return err
				})
				t.Logf("%s: charged %d KiB, peak %d KiB", name, charged>>10, peak>>10)
				if peak > charged+slackBytes || (err == nil) != c.valid {
					t.Errorf("%s exceeds its charge, or has the wrong result: %v", name, err)
				}
			}
			json := []byte(c.json)
			check("Encode", func(s schema.Schema) ([]byte, error) { return s.Encode(json, "") }) // it also validates
			if payload, err := s.Encode(json, ""); err == nil {
				check("Decode", func(s schema.Schema) ([]byte, error) { return s.Decode(payload, 8<<20) })
			}
		})
	}
}

func TestChargesCoverSchemas(t *testing.T) {
	if !stopsTheWorld(t) {
		return
	}
	const n = 1000
	long := strings.Repeat("n", 400)
	emptyFields := append(binary.AppendUvarint([]byte{0x22}, 40*n), strings.Repeat("\x12\x00", 20*n)...)
	for i, c := range []struct {
		name   string
		format schema.Format
		text   string
		valid  bool
	}{
		{"fields", schema.Avro, avroRecord(array(4*n, `{"name":"f#","type":"int"}`)), true},
		{"unions", schema.Avro, avroRecord(array(2*n, `{"name":"f#","type":["int"]}`)), true},
		{"records", schema.Avro, array(2*n, `{"type":"record","name":"R#","fields":[{"name":"a","type":"int"}]}`), true},
		{"properties", schema.Avro, `{"type":"int","p":` + object(20*n, `"#":0`) + `}`, true},
		{"properties", schema.JSON, `{"properties":` + object(n, `"#":{"type":"string","required":["a"]}`) + `}`, true},
		{"unions", schema.JSON, `{"allOf":` + array(n/2, `{"anyOf":[true],"oneOf":[true]}`) + `}`, true},
		{"enum", schema.JSON, `{"enum":` + array(10*n, `#`) + `}`, true},
		{"paths", schema.JSON, `{"properties":{` + quoted(10, long) + `:{"allOf":` + array(n/4, `{}`) + `}}}`, true},
		{"classes", schema.JSON, `{"allOf":` + array(2, `{"pattern":"^#\\pL{900}$"}`) + `}`, true},
		{"repetitions", schema.JSON, `{"allOf":` + array(20, `{"pattern":"^#.{0,900}$"}`) + `}`, true},
		{"metaschema", schema.JSON, `{"$ref":"https://json-schema.org/draft/2020-12/schema"}`, true},
		{"errors", schema.JSON, `{` + draft2020 + `"properties":` + object(2*n, `"#":1`) + `}`, false},
		{"deep errors", schema.JSON, `{` + draft2020 + strings.Repeat(`"not":{`, 90) + `"properties":` + object(n/4, `"#":1`) + strings.Repeat("}", 91), false},
		{"fields", schema.Protobuf, protoFile(series(n, "M f# = #;", "")), true},
		{"maps", schema.Protobuf, protoFile(series(n/2, "map<int32, M> f# = #;", "")), true},
		{"names", schema.Protobuf, "package " + long + ";" + series(n, "message M# {}", ""), true},
		{"options", schema.Protobuf, `import "google/protobuf/descriptor.proto"; message M { repeated M m = 1; } extend google.protobuf.FileOptions { optional M o = 5000; } option (o) = {m:` + array(n, "{m{}}") + "};", true},
		{"comments", schema.Protobuf, protoFile(strings.Repeat("//\n", 30*n)), true},
		{"descriptor", schema.Protobuf, base64.StdEncoding.EncodeToString(emptyFields), false},
	} {
		if testing.Short() && i%8 != 0 {
			continue
		}
		t.Run(fmt.Sprint(c.format, " ", c.name), func(t *testing.T) {
			charged, peak, err := measure(t, func(a *memory.Allowance) error {
				_, err := Parse(schema.Source{Format: c.format, Text: c.text, Memory: a})
				return err
			})
			before := collect()
			s, _ := Parse(schema.Source{Format: c.format, Text: c.text})
			kept := collect() - before
			runtime.KeepAlive(s)
			t.Logf("charged %d KiB, peak %d KiB, kept %d KiB", charged>>10, peak>>10, kept>>10)
			if max(peak, schema.ParseFactor*kept) > charged+slackBytes || (err == nil) != c.valid {
				t.Errorf("Parse exceeds its charge, or has the wrong result: %v", err)
			}
		})
	}
}

func TestComparisonsFitAnAllowance(t *testing.T) {
	if !stopsTheWorld(t) {
		return
	}
	// CheckReads has its own allowance, so these compare hundreds of thousands of pairs, against the largest one.
	for format, text := range map[schema.Format]string{
		schema.Avro: array(600, `{"type":"record","name":"X#","fields":[{"name":"X","type":"int"}]}`),
		schema.JSON: `{"anyOf":` + array(600, `{"type":"object","required":["f#"],"properties":{"a":{"maxLength":#Y}}}`) + `}`,
	} {
		reader, readerErr := Parse(schema.Source{Format: format, Text: strings.NewReplacer("X", "a", "Y", "0").Replace(text)})
		writer, writerErr := Parse(schema.Source{Format: format, Text: strings.NewReplacer("X", "b", "Y", "").Replace(text)})
		if err := errors.Join(readerErr, writerErr); err != nil {
			t.Fatal(err)
		}
		var found []schema.Incompatibility
		peak := peakBytes(func() { found = reader.CheckReads(writer) })
		t.Logf("%s: peak %d KiB", format, peak>>10)
		if peak > memory.MaxBytes || len(found) == 0 {
			t.Errorf("%s: the comparison exceeds its charge, or ends early", format)
		}
	}
}

func TestMegabyteFitsAndExcessIsRejectedEarly(t *testing.T) {
	const text = `{"items":{"properties":{"a":{"type":"integer"}}}}`
	p, err := NewStored(schema.Source{Format: schema.JSON, Text: text}).Load()
	if err != nil {
		t.Fatal(err)
	}
	for _, item := range []string{`{"a":1}`, `1`, `[1,2]`} {
		if err := p.Validate([]byte(array(1<<20/len(item+","), item))); err != nil {
			t.Errorf("%s: %v", item, err)
		}
	}
	huge := []byte(array(500_000, `{"a":1}`))
	if allocations := testing.AllocsPerRun(1, func() { err = p.Validate(huge) }); !errors.Is(err, memory.ErrLimit) || allocations > 100 {
		t.Errorf("got %v after %v allocations", err, allocations)
	}
	_, err = ParseAdmitted(schema.Source{Text: `{"type":"int","p":` + array(250_000, "0") + `}`})
	if !errors.Is(err, schema.ErrInvalid) || !errors.Is(err, memory.ErrLimit) {
		t.Errorf("got %v", err)
	}
}

func TestCacheDropsSchemasThatAreStillHeld(t *testing.T) {
	source := schema.Source{Text: `{"type":"int","p":` + array(50_000, "0") + `}`}
	before := collect()
	var held []*Stored
	for range 20 {
		held = append(held, NewStored(source))
	}
	for _, stored := range append(held, held[0]) {
		if err := stored.Use(t.Context(), func(s schema.Schema) error { return s.Validate([]byte{2}) }); err != nil {
			t.Fatal(err)
		}
	}
	if kept := collect() - before; kept > CacheBytes {
		t.Errorf("the schemas keep %d bytes", kept)
	}
	runtime.KeepAlive(held)
}
