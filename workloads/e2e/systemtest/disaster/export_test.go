package disaster

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// dumpRecords runs pawl dump --records.
func dumpRecords(t *testing.T, args ...string) (lines []byte, warnings string, exitCode int) {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), binary, append([]string{"dump", "--records"}, args...)...)
	cmd.Stderr = &stderr
	lines, err := cmd.Output()
	if !errors.As(err, new(*exec.ExitError)) {
		must(t, err)
	}
	return lines, stderr.String(), cmd.ProcessState.ExitCode()
}

func describeRecords(records []*kgo.Record) (lines []string) {
	for _, r := range records {
		lines = append(lines, fmt.Sprintf("%d %#v %#v %#v", r.Timestamp.UnixMilli(), r.Key, r.Value, r.Headers))
	}
	return lines
}

func TestExportedRecordsRoundTrip(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	n := c.Nodes[0]
	c.Start()
	c.CreateTopic("orders", 1)
	c.CreateTopic("copy", 1)
	at := time.Now().Add(-time.Hour)
	client := c.Client(kgo.DefaultProduceTopic("orders"), kgo.TransactionalID("export"), kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	defer client.Close()
	transact := func(records ...*kgo.Record) {
		must(t, client.BeginTransaction())
		must(t, client.ProduceSync(t.Context(), records...).FirstErr())
	}
	transact(&kgo.Record{Value: []byte("aborted")})
	must(t, client.EndTransaction(t.Context(), kgo.TryAbort))
	transact(
		&kgo.Record{Timestamp: at, Key: []byte{0xff, 0}, Value: []byte("line\r\nbreak")},
		&kgo.Record{Timestamp: at.Add(-time.Second), Key: []byte{}, Headers: []kgo.RecordHeader{{Key: "\xfe"}, {Key: "h", Value: []byte{}}}},
		&kgo.Record{Timestamp: at, Value: bytes.Repeat([]byte{0x80}, 1000)})
	must(t, client.EndTransaction(t.Context(), kgo.TryCommit))
	want := describeRecords(c.AwaitStable("orders")[0].Records)
	transact(&kgo.Record{Value: []byte("open")})
	if _, warnings, code := dumpRecords(t, n.Dir); code != 1 {
		t.Fatalf("export of a running node: exit status %d: %s", code, warnings)
	}
	n.Kill()

	// As after a power failure, only the journal has the records.
	damaged := copyDir(t, n)
	must(t, os.RemoveAll(filepath.Join(damaged, "logs")))
	must(t, os.Remove(filepath.Join(damaged, "checkpoint")))
	lines, warnings, code := dumpRecords(t, damaged, "--topic", "orders", "--partition", "0")
	requireContains(t, warnings, "corrupt: checkpoint", "1 records of aborted transactions", "1 records of transactions without a marker")
	if code != 0 {
		t.Fatalf("exit status %d: %s", code, warnings)
	}
	if all, _, _ := dumpRecords(t, n.Dir, "--undecided"); !bytes.HasPrefix(all, lines) || bytes.Count(all, []byte("\n")) != 4 {
		t.Fatalf("with --undecided:\n%s", all)
	}
	file := filepath.Join(t.TempDir(), "orders.jsonl")
	must(t, os.WriteFile(file, append(lines, `{"pawl_record":1,"value":"plain"}`...), 0o600))
	c.Start()
	c.MustRun("produce", "copy", "--json", "--file", file)
	got := c.Read("copy")[0].Records
	if len(want) != 3 || len(got) != 4 || !slices.Equal(describeRecords(got[:3]), want) || string(got[3].Value) != "plain" {
		t.Fatalf("copied %.200q, want %.200q", describeRecords(got), want)
	}
}

func TestExportSkipsCorruptBatches(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	n := c.Nodes[0]
	c.Start()
	c.CreateTopic("orders", 1, "segment.bytes=250")
	produceOneByOne(t, c, "orders", 6)
	n.Stop()
	segment := filesOf(t, n, "logs/*.log")[0]
	flipByte(t, segment, 77+70)
	data, err := os.ReadFile(segment)
	must(t, err)
	renamed := filepath.Join(t.TempDir(), "segment")
	must(t, os.WriteFile(renamed, data, 0o600))
	for path, records := range map[string]int{n.Dir: 5, segment: 2, renamed: 2} {
		lines, warnings, code := dumpRecords(t, path)
		requireContains(t, warnings, "offsets 1-1 are lost")
		requireContains(t, string(lines), `"value":"batch00-0"`, `"value":"batch02-0"`)
		if code != 1 || bytes.Count(lines, []byte("\n")) != records {
			t.Errorf("%s: exit status %d, and these records:\n%s", path, code, lines)
		}
	}
}
