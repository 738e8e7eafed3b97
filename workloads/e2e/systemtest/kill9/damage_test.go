package kill9

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

var damages = flag.Int("damages", 2, "number of cases in the file damage test, drawn by -seed; -1 runs all")

// fileKinds has a pattern for each kind of file in a data directory.
var fileKinds = []string{"meta.properties", "checkpoint", "clean", "journal/*", "quorum/*", "logs/*.log", "logs/*.index", "history/*"}

// damageKinds return a file's new content, or nil to remove it.
var damageKinds = map[string]func(data, earlier []byte) []byte{
	"removed":            func(_, _ []byte) []byte { return nil },
	"emptied":            func(_, _ []byte) []byte { return []byte{} },
	"cut":                func(data, _ []byte) []byte { return data[:written(data)/2] },
	"changed":            func(data, _ []byte) []byte { data[written(data)/2] ^= 0x10; return data },
	"last write changed": func(data, _ []byte) []byte { data[max(written(data)-2, 0)] ^= 0x10; return data },
	"rolled back":        func(_, earlier []byte) []byte { return earlier },
}

// written returns the length of a file without its preallocated zeros.
func written(data []byte) int { return len(bytes.TrimRight(data, "\x00")) }

// damageCase is one kind of damage to one kind of file. An empty pattern is the whole directory.
type damageCase struct {
	pattern, how string
	onVolume     bool // it hits pawl.journal.dir instead of the data directory
}

func allDamageCases() []damageCase {
	cases := []damageCase{{how: "rolled back"}, {how: "removed"}}
	kinds := fileKinds
	if *journalVolume {
		cases = append(cases, damageCase{how: "rolled back", onVolume: true}, damageCase{how: "removed", onVolume: true})
		kinds = append(slices.Clone(kinds), "journal", "journal.synced")
	}
	for _, pattern := range kinds {
		for _, how := range slices.Sorted(maps.Keys(damageKinds)) {
			switch {
			case pattern != "journal/*" || !*journalVolume:
				cases = append(cases, damageCase{pattern: pattern, how: how})
			case how != "rolled back": // each start renames the journal, so an earlier file has another path
				cases = append(cases, damageCase{"*/*.journal", how, true})
			}
		}
	}
	return cases
}

func (d damageCase) dir(n *testcluster.Node) string {
	if d.onVolume {
		return n.JournalDir
	}
	return n.Dir
}

// readDirs returns the files of a stopped node's data directory and journal volume, by directory.
func readDirs(t *testing.T, n *testcluster.Node) map[string]map[string][]byte {
	dirs := map[string]map[string][]byte{n.Dir: readFiles(t, n.Dir)}
	if n.JournalDir != "" {
		dirs[n.JournalDir] = readFiles(t, n.JournalDir)
	}
	return dirs
}

// TestOneNodesFilesCostNothing damages each kind of file of one node in each way, each time
// after a kill of all nodes, under transactions, compaction, reassignment and topic creation.
func TestOneNodesFilesCostNothing(t *testing.T) {
	rng := rand.New(rand.NewPCG(*seed, 12))
	cases := allDamageCases()
	rng.Shuffle(len(cases), func(i, j int) { cases[i], cases[j] = cases[j], cases[i] })
	if *damages >= 0 {
		cases = cases[:min(*damages, len(cases))]
	}

	settings := []string{"log.segment.bytes=16384", "log.cleaner.backoff.ms=200", "pawl.scrub.interval.ms=1000", "pawl.monitor.interval.ms=500"}
	c := newTxnCluster(t, settings...)
	c.CreateTopic(compacted, 1, "cleanup.policy=compact", "segment.bytes=2048", "min.cleanable.dirty.ratio=0.01", "delete.retention.ms=1000")
	victim := c.Nodes[rng.IntN(len(c.Nodes))]
	runTransactions(t, c, func(commits []*atomic.Int64) {
		c.Join(c.Nodes, slices.DeleteFunc(slices.Clone(victim.Settings), func(s string) bool { return strings.HasPrefix(s, "controller.quorum") })...)
		keys, keyed := &keyWriter{latest: map[string]string{}}, newWorkers(t)
		keyed.start(func(ctx context.Context) { keys.run(ctx, t, c) })
		commits = append(commits, &keys.writes)
		admin := kadm.NewClient(c.Client())
		victim.Stop()
		earlier := readDirs(t, victim)
		cleanMarker := earlier[victim.Dir]["clean"]
		victim.Start()

		var created []string
		var recoveries []time.Duration
		for round, d := range cases {
			c.AwaitInSync()
			awaitProgress(t, commits)
			awaitFile(t, d.dir(victim), d.pattern)
			reassign(t, admin, victim, rng)
			created = append(created, fmt.Sprint("created-", round))
			c.MustRun("topic", "create", created[round], "--replication", "3")
			if d.pattern == "clean" && d.how != "rolled back" {
				victim.Stop()
			}
			for _, i := range rng.Perm(len(c.Nodes)) {
				if n := c.Nodes[i]; n.PID() != 0 {
					n.Kill()
				}
			}
			files, dir := readDirs(t, victim), d.dir(victim)
			earlier[victim.Dir]["clean"] = cleanMarker
			t.Logf("round %d: %s %s", round, d.apply(t, dir, files[dir], earlier[dir], rng), d.how)
			earlier = files

			// The delay of the last node is part of the fault. Every check must hold for any length of it.
			order := rng.Perm(len(c.Nodes))
			last := c.Nodes[order[0]]
			for _, i := range order[1:] {
				c.Nodes[i].Launch()
			}
			time.Sleep(time.Duration(rng.IntN(4000)) * time.Millisecond)
			returned := time.Now()
			last.Start()
			c.AwaitPartition(compacted, 0, func(p kadm.PartitionDetail) bool { return len(p.ISR) > 1 })
			recoveries = append(recoveries, time.Since(returned).Round(10*time.Millisecond))
		}
		c.AwaitInSync(created...)
		awaitProgress(t, commits)
		keyed.stop()
		keys.check(t, c)
		placeFirst(t, c, victim, compacted)
		keys.check(t, c)
		t.Logf("from the last node's start until acks=all is possible: %v", slices.Sorted(slices.Values(recoveries)))
	})

	// The scrub has to find what no client has read.
	testcluster.Await(t, func() error {
		c.AwaitInSync()
		victim.Stop()
		defer victim.Start()
		if out, err := c.Run("check", "--data-dir", victim.Dir); err != nil {
			return fmt.Errorf("%w\n%s", err, out)
		}
		return nil
	})
	c.AwaitInSync()
	c.StopAndCheck()
}

// awaitFile waits until a running node has a file of a kind.
func awaitFile(t *testing.T, dir, pattern string) {
	testcluster.Await(t, func() error {
		if names, _ := filepath.Glob(filepath.Join(dir, pattern)); len(names) == 0 && pattern != "clean" {
			return fmt.Errorf("%s has no %s", dir, pattern)
		}
		return nil
	})
}

// readFiles returns the files of a stopped node by relative name.
func readFiles(t *testing.T, dir string) map[string][]byte {
	files := map[string][]byte{}
	if err := fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			files[name], err = os.ReadFile(filepath.Join(dir, name))
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return files
}

// apply damages the directory, which holds files, and returns the name of what it damaged.
func (d damageCase) apply(t *testing.T, dir string, files, earlier map[string][]byte, rng *rand.Rand) string {
	write := func(name string, data []byte) {
		path := filepath.Join(dir, name)
		err := os.RemoveAll(path)
		if err == nil && data != nil {
			if err = os.MkdirAll(filepath.Dir(path), 0o700); err == nil {
				err = os.WriteFile(path, data, 0o600)
			}
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if d.pattern == "" {
		write(".", nil)
		for name, data := range earlier {
			if d.how == "rolled back" && name != "clean" {
				write(name, data)
			}
		}
		if !d.onVolume {
			return "the directory"
		}
		if err := os.MkdirAll(dir, 0o700); err != nil { // a missing path would count as a failure to mount
			t.Fatal(err)
		}
		return "the journal volume"
	}
	source := files
	if d.how == "rolled back" {
		source = earlier
	}
	var names, changed []string
	for _, name := range slices.Sorted(maps.Keys(source)) {
		if ok, _ := filepath.Match(d.pattern, name); ok && len(source[name]) > 0 {
			if names = append(names, name); !bytes.Equal(files[name], earlier[name]) {
				changed = append(changed, name)
			}
		}
	}
	if len(changed) > 0 { // recent data matters most, and a rollback needs a difference
		names = changed
	}
	if len(names) == 0 && d.how == "rolled back" { // the earlier state is that there was none
		return damageCase{d.pattern, "removed", d.onVolume}.apply(t, dir, files, earlier, rng)
	}
	if len(names) == 0 {
		t.Fatalf("there is no %s to damage", d.pattern)
	}
	name := names[rng.IntN(len(names))]
	write(name, damageKinds[d.how](slices.Clone(files[name]), earlier[name]))
	return name
}

// reassign starts to move a partition of the transactions' topic to the victim and two other nodes.
func reassign(t *testing.T, admin *kadm.Client, victim *testcluster.Node, rng *rand.Rand) {
	replicas := slices.DeleteFunc([]int32{1, 2, 3, 4}, func(id int32) bool { return id == victim.ID })
	replicas[rng.IntN(len(replicas))] = victim.ID
	var req kadm.AlterPartitionAssignmentsReq
	req.Assign(topic, rng.Int32N(partitions), replicas)
	testcluster.Await(t, func() error {
		resp, err := admin.AlterPartitionAssignments(t.Context(), req)
		if err != nil {
			return err
		}
		return resp.Error()
	})
}

// placeFirst makes a replica the leader of partition 0.
func placeFirst(t *testing.T, c *testcluster.Cluster, n *testcluster.Node, topic string) {
	c.MustRun("cluster", "move", topic, "0", "--to", fmt.Sprintf("%d,%d,%d", n.ID, n.ID%3+1, (n.ID+1)%3+1))
	testcluster.Await(t, func() error {
		if out, err := c.Run("cluster", "elect", topic, "0"); err != nil || c.Leader(topic, 0) != n {
			return fmt.Errorf("node %d does not lead %s: %v\n%s", n.ID, topic, err, out)
		}
		return nil
	})
}

const compacted = "compacted"

// keyWriter overwrites and deletes a few keys, one acknowledged record at a time.
type keyWriter struct {
	writes atomic.Int64
	latest map[string]string // read after run has returned
}

func (w *keyWriter) run(ctx context.Context, t *testing.T, c *testcluster.Cluster) {
	client := c.Client()
	defer client.Close()
	pace := time.Tick(10 * time.Millisecond)
	for i := 0; ctx.Err() == nil; i++ {
		<-pace
		r := &kgo.Record{Topic: compacted, Key: fmt.Append(nil, "key-", i%50)}
		if i%7 == 0 { // a key that is written once and deleted for good
			r.Key = fmt.Append(nil, "once-", i/14)
		}
		if i%14 != 7 {
			r.Value = fmt.Append(nil, "value-", i)
		}
		if err := client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Errorf("write %s: %v", r.Key, err)
			return
		}
		applyRecord(w.latest, r)
		w.writes.Add(1)
	}
}

func applyRecord(table map[string]string, r *kgo.Record) {
	if table[string(r.Key)] = string(r.Value); r.Value == nil {
		delete(table, string(r.Key))
	}
}

// check requires that the topic has the latest value of every key, and no deleted one.
func (w *keyWriter) check(t *testing.T, c *testcluster.Cluster) {
	t.Helper()
	got := map[string]string{}
	for _, r := range c.Read(compacted)[0].Records {
		applyRecord(got, r)
	}
	if !maps.Equal(got, w.latest) {
		t.Errorf("the compacted topic has\n%v\nwant\n%v", got, w.latest)
	}
}
