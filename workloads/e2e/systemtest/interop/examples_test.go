//go:build interop

package interop

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// runningCounts is the output of a word count.
func runningCounts(lines []string) (output []string) {
	counts := map[string]int{}
	for word := range strings.FieldsSeq(strings.Join(lines, " ")) {
		counts[word]++
		output = append(output, fmt.Sprint(word, " ", counts[word]))
	}
	return output
}

func TestExampleStreams(t *testing.T) {
	e := newExampleRun(t, "streams")
	e.args, e.output = []string{"WordCount", e.brokers, e.state}, e.committedValues("counts")
	e.produceInput()
	e.start()
	e.killEverything()
	e.start()
	e.finish(runningCounts)
}

func TestExampleFlink(t *testing.T) {
	e := newExampleRun(t, "flink")
	e.args, e.output = []string{"WordCount", e.brokers, e.state}, e.committedValues("counts")
	e.produceInput()
	e.start()
	e.killEverything()
	e.start()
	// The kill races with the commit, so repeat it until a transaction had to be resumed.
	for kills := 1; ; kills++ {
		killAtNextCheckpoint(e)
		open := recordsOfOngoingTransactions(e)
		e.start()
		e.awaitProgress()
		if anyCommitted(open, e.cluster.ReadCommitted("counts")) {
			t.Logf("the sink resumed and committed a transaction after kill %d", kills)
			break
		}
		if kills == 20 {
			t.Fatal("no transaction was resumed")
		}
	}
	e.finish(runningCounts)
}

// killAtNextCheckpoint kills Flink as soon as a checkpoint is complete, which is
// just before the sink commits the checkpoint's transactions.
func killAtNextCheckpoint(e *exampleRun) {
	list := func() []string { return glob(e.t, e.state, "*/chk-*/_metadata") }
	old, deadline := list(), time.Now().Add(patience)
	for pace := time.Tick(time.Millisecond); time.Now().Before(deadline); <-pace {
		if slices.ContainsFunc(list(), func(name string) bool { return !slices.Contains(old, name) }) {
			e.app.Kill()
			return
		}
	}
	e.t.Fatal("no checkpoint completed")
}

// recordsOfOngoingTransactions returns the output whose commit was not requested.
// Flink uses a new producer id for each transaction.
func recordsOfOngoingTransactions(e *exampleRun) (records []*kgo.Record) {
	logs := e.cluster.Read("counts")
	admin := kadm.NewClient(e.cluster.Client())
	var ongoing kadm.ListedTransactions
	testcluster.Await(e.t, func() (err error) {
		ongoing, err = admin.ListTransactions(e.t.Context(), nil, []string{"Ongoing"})
		return err
	})
	for _, txn := range ongoing {
		for _, log := range logs {
			for _, r := range log.Records {
				if r.ProducerID == txn.ProducerID {
					records = append(records, r)
				}
			}
		}
	}
	return records
}

func anyCommitted(records []*kgo.Record, committed []testcluster.Log) bool {
	return slices.ContainsFunc(records, func(r *kgo.Record) bool {
		return slices.ContainsFunc(committed[r.Partition].Records, func(c *kgo.Record) bool { return c.Offset == r.Offset })
	})
}

func TestExampleSpark(t *testing.T) {
	e := newExampleRun(t, "spark")
	e.args = []string{"--add-opens=java.base/sun.nio.ch=ALL-UNNAMED", "Archive", e.brokers, e.state}
	e.output = func() []string { return readSparkSink(t, filepath.Join(e.state, "archive")) }
	e.produceInput()
	e.start()
	e.killEverything()
	e.start()
	e.finish(slices.Clone)
}

// readSparkSink returns the lines of the files that the sink's log lists as committed.
func readSparkSink(t *testing.T, dir string) (lines []string) {
	var files []string
	for _, log := range glob(t, dir, "_spark_metadata/[0-9]*") {
		files = append(files, regexp.MustCompile(`part-[^"/]+\.txt`).FindAllString(readFile(t, log), -1)...)
	}
	slices.Sort(files)
	for _, name := range slices.Compact(files) { // a compacted log repeats earlier entries
		for line := range strings.Lines(readFile(t, filepath.Join(dir, name))) {
			lines = append(lines, strings.TrimSpace(line))
		}
	}
	return lines
}

func TestExampleConnect(t *testing.T) {
	e := newExampleRun(t, "connect")
	e.args, e.output = []string{"org.apache.kafka.connect.cli.ConnectDistributed", "worker.properties"}, e.committedValues("lines")
	rest, worker := testcluster.FreeAddress(t), filepath.Join(e.dir, "worker.properties")
	mend(t, worker, "127.0.0.1:9092", e.brokers)
	mend(t, worker, "127.0.0.1:8083", rest)
	file, err := os.Create(filepath.Join(e.dir, "lines.txt"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { file.Close() })
	e.startInput(func(line string) error {
		_, err := fmt.Fprintln(file, line)
		return err
	})
	e.start()
	source := readFile(t, filepath.Join(e.dir, "source.json"))
	e.app.await(func() error {
		_, err := httpRequest(http.MethodPut, "http://"+rest+"/connectors/lines/config", source)
		return err
	})
	e.killEverything()
	e.start()
	e.finish(slices.Clone)
}

// httpRequest returns the body of a successful response.
func httpRequest(method, url, jsonBody string) (string, error) {
	req, err := http.NewRequest(method, url, strings.NewReader(jsonBody))
	if err != nil {
		return "", err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := (&http.Client{Timeout: patience}).Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode >= http.StatusMultipleChoices {
		return "", fmt.Errorf("%s: %s", resp.Status, body)
	}
	return string(body), err
}

func glob(t *testing.T, dir, pattern string) []string {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(dir, pattern))
	if err != nil {
		t.Fatal(err)
	}
	return names
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
