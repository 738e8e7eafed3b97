package tiering

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/partition/tier/storeclaim"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/internal/objstore/backend"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

const mib = 1 << 20

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// store is an object store with a switch for outages.
type store struct {
	url     objstore.URL
	setDown func(down bool)
}

// newDirStore returns a directory store. During an outage the directory is missing, as if it were not mounted.
func newDirStore(t *testing.T) store {
	dir := filepath.Join(t.TempDir(), "store")
	must(t, os.Mkdir(dir, 0o700))
	return store{url: objstore.URL{Dir: dir}, setDown: func(down bool) {
		if down {
			must(t, os.Rename(dir, dir+".away"))
		} else {
			must(t, os.Rename(dir+".away", dir))
		}
	}}
}

func (s store) open(t *testing.T) objstore.Store {
	client, err := backend.Open(s.url)
	must(t, err)
	return client.Store(t.Context())
}

// objectFiles returns the objects of a directory store with one partition, in the order of their end offsets.
func (s store) objectFiles(t *testing.T) []string {
	files, err := filepath.Glob(s.url.Dir + "/topics/*/0/[0-9]*")
	must(t, err)
	return files
}

// awaitNoObjects waits until the store has nothing but its owner's markers and claims.
func (s store) awaitNoObjects(t *testing.T) {
	t.Helper()
	objects := s.open(t)
	testcluster.Await(t, func() error {
		left, err := objstore.ListAll(objects, "")
		left = slices.DeleteFunc(left, func(o objstore.Object) bool {
			return strings.HasPrefix(o.Key, objstore.OwnerPrefix) || strings.HasPrefix(o.Key, storeclaim.Prefix) || strings.HasPrefix(o.Key, storeclaim.RetiredPrefix)
		})
		if len(left) > 0 {
			err = fmt.Errorf("the store has %d objects: %.500s", len(left), fmt.Sprint(left))
		}
		return err
	})
}

type cluster struct {
	*testcluster.Cluster
	t *testing.T
}

// newCluster configures a cluster with an object store, and with timers that suit a short test.
func newCluster(t *testing.T, size int, url objstore.URL, settings ...string) cluster {
	return newDefaultCluster(t, size, url, append([]string{
		"remote.log.manager.task.interval.ms=200", "pawl.remote.sweep.interval.ms=5000",
		"log.retention.check.interval.ms=200", "log.segment.delete.delay.ms=200",
		"pawl.monitor.interval.ms=200", "pawl.alert.rules=*.for=200ms,*.keep=200ms,object-store-failing.threshold=1",
	}, settings...)...)
}

// newDefaultCluster is newCluster with the default timers.
func newDefaultCluster(t *testing.T, size int, url objstore.URL, settings ...string) cluster {
	c := testcluster.New(t, testcluster.Build(t, "."), size, append([]string{"remote.log.storage.system.enable=true", "pawl.remote.url=" + url.String()}, settings...)...)
	for _, n := range c.Nodes {
		n.HTTP = testcluster.FreeAddress(t)
	}
	return cluster{c, t}
}

// offsets has the JSON fields of a tiered partition in pawl topic describe.
type offsets struct {
	Start, End  int64
	LocalStart  int64 `json:"local_start"`
	UploadedEnd int64 `json:"uploaded_end"`
}

// awaitOffsets waits until ok accepts the offsets of a topic's first partition.
func (c cluster) awaitOffsets(topic string, ok func(offsets) bool) offsets {
	c.t.Helper()
	var described struct{ Partitions []offsets }
	testcluster.Await(c.t, func() error {
		out, err := c.Run("topic", "describe", topic, "--json")
		if err != nil || json.Unmarshal([]byte(out), &described) != nil || !ok(described.Partitions[0]) {
			return fmt.Errorf("topic describe: %v\n%s", err, out)
		}
		return nil
	})
	return described.Partitions[0]
}

type alert struct{ Kind, State, Cause string }

// awaitAlert waits until an alert fires with the text in its cause or, without a text, until none of its kind does.
func (c cluster) awaitAlert(kind, cause string) {
	c.t.Helper()
	testcluster.Await(c.t, func() error {
		var listed struct{ Alerts []alert }
		out, err := c.Run("cluster", "alerts", "--json")
		if err == nil {
			err = json.Unmarshal([]byte(out), &listed)
		}
		fires := slices.ContainsFunc(listed.Alerts, func(a alert) bool { return a.Kind == kind && a.State == "firing" && strings.Contains(a.Cause, cause) })
		if err != nil || fires != (cause != "") {
			return fmt.Errorf("waiting for %s %q: %v\n%s", kind, cause, err, out)
		}
		return nil
	})
}

// get returns a page of a node's HTTP server.
func (c cluster) get(n *testcluster.Node, path string) string {
	c.t.Helper()
	resp, err := http.Get("http://" + n.HTTP + path)
	must(c.t, err)
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	must(c.t, err)
	return string(body)
}
