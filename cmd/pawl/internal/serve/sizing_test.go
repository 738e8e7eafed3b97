package serve

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/registry/schema/formats"
	"github.com/pawlbroker/pawl/internal/sys/memory"
)

// Packages admin and partition check their own rows of the table.
func TestDefaultsFitTheManualAndTheManifest(t *testing.T) {
	read := func(path string) string {
		text, err := os.ReadFile("../../../../" + path)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	reference := read("docs/reference/configuration.md") // generated from the code
	defaultOf := func(key string) int64 {
		n, _ := strconv.ParseInt(regexp.MustCompile("(?m)^\\| `" + key + "` .*?`(\\d+)`").FindStringSubmatch(reference)[1], 10, 64)
		return n
	}
	_, section, _ := strings.Cut(read("docs/operations/sizing.md"), "## Memory")
	rows, totalMiB := map[string]int64{}, int64(0)
	for _, row := range regexp.MustCompile(`(?m)^\| (.*?) \| (\d+) \|`).FindAllStringSubmatch(section, -1) {
		rows[row[1]], _ = strconv.ParseInt(row[2], 10, 64)
		totalMiB += rows[row[1]]
	}
	for use, bytes := range map[string]int64{
		"Kafka requests":                 defaultOf("pawl.memory.max"),
		"decompressing produced batches": 8*8<<20 + defaultOf("socket.request.max.bytes"),
		"compaction":                     defaultOf("log.cleaner.dedupe.buffer.size"),
		"Kafka connections":              defaultOf("max.connections") * 20 << 10,
		"work on records and schemas":    memory.TotalBytes,
		"parsed schemas":                 formats.CacheBytes + 4*formats.MaxParsedBytes,
	} {
		if rows[use] != bytes>>20 {
			t.Errorf("%s: the manual has %d MiB, and the code %d", use, rows[use], bytes>>20)
		}
	}
	if !strings.Contains(section, fmt.Sprintf("**%d,%03d MiB**", totalMiB/1000, totalMiB%1000)) ||
		!strings.Contains(read("deploy/helm/values.yaml"), fmt.Sprintf("limits: {memory: %gGi}", float64(totalMiB)/1024)) {
		t.Errorf("the rows add up to %d MiB, unlike the manual's total or the chart's limit", totalMiB)
	}
	liveBytes := (totalMiB - rows["garbage and the program"]) << 20
	if limit := softLimit(defaultOf("pawl.memory.max"), 0, liveBytes); limit <= liveBytes || limit>>20 > totalMiB*7/8 {
		t.Errorf("with all budgets in use the soft limit is %d MiB", limit>>20)
	}
}

func TestManualHasTheBudgetsUnderALimit(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/operations/sizing.md")
	if err != nil {
		t.Fatal(err)
	}
	for name, budget := range map[string]memory.Budget{
		"`pawl.memory.max`":                                     memory.Requests,
		"`log.cleaner.dedupe.buffer.size`":                      memory.Compaction,
		"`pawl.remote.cache.bytes`":                             memory.ChunkCache,
		"`remote.log.index.file.cache.total.size.bytes`":        memory.IndexCache,
		"`pawl.remote.object.bytes`":                            memory.RemoteObject,
		"uploads, and likewise downloads and cleanups":          memory.Transfers,
		"replicated records that await the disk":                memory.FollowerBacklog,
		"the two HTTP pools":                                    memory.HTTP,
		"small and medium work on records and schemas":          memory.Allowances,
		"the cache of parsed schemas":                           memory.SchemaCache,
		"buffers for TLS and for copying records":               memory.CopyBuffers,
		"unsent bytes in the kernel, divided among the clients": memory.SocketBacklog,
		"tiered records in unread responses":                    memory.ChunkResponses,
		"unread Metadata responses":                             memory.MetadataResponses,
	} {
		unlimited := "none"
		if bytes := budget.Under(0); bytes != memory.Unbounded {
			unlimited = fmt.Sprint(bytes>>20, " MiB")
		}
		row := fmt.Sprintf("%s | %d MiB | %d MiB | %s |", name, budget.Under(256<<20)>>20, budget.Under(2<<30)>>20, unlimited)
		if !strings.Contains(string(page), row) {
			t.Errorf("the manual lacks %q", row)
		}
	}
}
