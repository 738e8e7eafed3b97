//go:build interop

package interop

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

var benchTxnFlags = flag.String("bench-txn", "", "flags for pawl bench txn; TestTransactionSpeed runs only if this is set")

// TestTransactionSpeed prints the figures of one pawl node beside those of one
// Apache Kafka node that also syncs every write. Each broker runs alone.
func TestTransactionSpeed(t *testing.T) {
	if *benchTxnFlags == "" {
		t.Skip("a benchmark: run make bench SUITE=txn")
	}
	var pawl, kafka map[string]float64
	t.Run("pawl", func(t *testing.T) {
		web := testcluster.FreeAddress(t)
		pawl = measureTransactions(t, serve(t, "--http", web), func() float64 {
			var profile string
			for range 2 { // the second collection empties the buffer pools
				var err error
				if profile, err = httpRequest(http.MethodGet, "http://"+web+"/debug/pprof/heap?gc=1&debug=1", ""); err != nil {
					t.Fatal(err)
				}
			}
			return findNumber(t, `HeapAlloc = (\d+)`, profile)
		})
	})
	t.Run("kafka", func(t *testing.T) {
		addr := testcluster.FreeAddress(t)
		pid := startKafka(t, productionJVM, []string{"PLAINTEXT://" + addr}, syncEveryWrite).PID()
		kafka = measureTransactions(t, addr, func() float64 {
			return findNumber(t, `Total +\d+ +(\d+)`, command{args: []string{"jcmd", fmt.Sprint(pid), "GC.class_histogram"}}.output(t))
		})
	})
	fmt.Printf("%-36s %14s %14s %11s\n", "", "pawl", "Kafka", "pawl/Kafka")
	for _, name := range slices.Sorted(maps.Keys(pawl)) {
		fmt.Printf("%-36s %14.2f %14.2f %11.2f\n", name, pawl[name], kafka[name], pawl[name]/kafka[name])
	}
}

func measureTransactions(t *testing.T, addr string, liveHeapBytes func() float64) (figures map[string]float64) {
	const warmupIDs, idleIDs = 500, 5000
	createTransactionalIDs(t, addr, 0, warmupIDs)
	before := liveHeapBytes()
	createTransactionalIDs(t, addr, warmupIDs, warmupIDs+idleIDs)
	figures = map[string]float64{"heap_bytes_per_idle_id": (liveHeapBytes() - before) / idleIDs}

	args := append([]string{binary, "bench", "txn", "--json", "--brokers", addr}, strings.Fields(*benchTxnFlags)...)
	if err := json.Unmarshal([]byte(command{args: args, most: 10 * patience}.output(t)), &figures); err != nil {
		t.Fatal(err)
	}
	figures["transactional_to_idempotent"] = figures["transactional_mb_per_second"] / figures["idempotent_mb_per_second"]
	return figures
}

// createTransactionalIDs initializes the 36-byte ids numbered [from, to).
func createTransactionalIDs(t *testing.T, addr string, from, to int) {
	const connections = 16
	var wg sync.WaitGroup
	for worker := range connections {
		client := franz(t, addr)
		wg.Go(func() {
			defer client.Close()
			for i := from + worker; i < to; i += connections {
				req := kmsg.NewPtrInitProducerIDRequest()
				req.TransactionalID, req.TransactionTimeoutMillis = new(fmt.Sprintf("%036d", i)), 60_000
				resp, err := req.RequestWith(t.Context(), client)
				if err == nil {
					err = kerr.ErrorForCode(resp.ErrorCode)
				}
				if err != nil {
					t.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
}

func findNumber(t *testing.T, pattern, text string) float64 {
	t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if match == nil {
		t.Fatalf("no match for %s in:\n%s", pattern, tail(text))
	}
	number, err := strconv.ParseFloat(match[1], 64)
	if err != nil {
		t.Fatal(err)
	}
	return number
}
