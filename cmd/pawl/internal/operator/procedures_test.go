package operator

// These tests follow procedures of the manual that no message advises.

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// See "Fewer brokers than replicas" in scaling.md.
func TestDrainFromThreeBrokersToTwo(t *testing.T) {
	regressionWith(t, []string{"offsets.topic.replication.factor=3"}, func(w *world) {
		w.must("topic create orders --replication 3", "group seek billing --topic orders --to 1")
		w.exits(1, "cluster drain 3", "replica")
		w.must("cluster cordon 3")
		w.says(w.site, 0, "__consumer_offsets", "topic list --internal")
		for _, name := range slices.Sorted(maps.Keys(w.seen.topics)) {
			w.must("topic replicas " + name + " 2")
		}
		w.must("cluster drain 3")
		w.pass(10 * time.Second)
		for name, topic := range w.seen.topics {
			if replicas := topic.partitions[0].replicas; slices.Contains(replicas, 3) {
				w.fail(done, "%s still has the replicas %v", name, replicas)
			}
		}
	})
}

// See "If the quorum cannot be rebuilt, or was rebuilt by mistake" in disaster-recovery.md.
func TestUndoMistakenQuorumRecovery(t *testing.T) {
	regression(t, func(w *world) {
		w.must("topic create orders --replication 3")
		w.pass(3 * time.Second)
		var info struct{ ClusterID string }
		w.queryJSON(&info, "cluster info")
		survivor, others := w.site.nodes[0], w.site.nodes[1:3]
		w.stopNodes(false, w.site.running()...)
		w.succeed(w.site, "recover quorum --yes --data-dir %s", w.site.dataDirs(survivor.id)[0])
		w.startNodes(survivor)
		w.succeed(w.site, "topic create mistaken --replication 1 --config min.insync.replicas=1 --timeout 1m")

		w.stopNodes(true, survivor)
		w.startNodes(others...)
		w.remove(w.site.nodeDir(survivor.id))
		survivor.settings = []string{"cluster.id=" + info.ClusterID}
		w.startNodes(survivor)
		w.checkWith(done, func(o *observation) error {
			switch {
			case !o.health.Healthy:
				return errors.New("the cluster is not healthy")
			case o.topics["mistaken"] != nil:
				return errors.New("the cluster has the topic of the mistaken quorum")
			}
			return nil
		})
	})
}

// newCluster starts a cluster of one node whose clients the ledger does not follow. Its store is that of dir.
func (w *world) newCluster(dir string) *site {
	must(os.RemoveAll(filepath.Join(dir, "nodes")))
	s := newSite(w.site.host, dir, 330, 1, 0, w.site.log)
	w.others = append(w.others, s)
	s.settings = []string{"pawl.trash.retention.ms=86400000"}
	s.bootstrap()
	return s
}

const tieredEvents = "topic create events --config remote.storage.enable=true --config segment.ms=1000"

// writeSegments writes each value to a new segment of the topic events, and leaves time to upload all but the last.
func (w *world) writeSegments(s *site, values ...string) {
	for _, value := range values {
		w.spawn(s, command{line: "produce events", input: value + "\n"}).wait(time.Minute)
		time.Sleep(5 * time.Second)
	}
}

func (w *world) consumes(s *site, flags, want string) {
	if j := w.query(s, "consume events %s", flags); j.status != 0 || j.stdout.String() != want {
		w.fail(done, "pawl %s exits with %d and prints %q, want %q", j.line, j.status, j.output(), want)
	}
}

// See "Restore" in backup.md.
func TestRestoreThenRecoverNewerUploads(t *testing.T) {
	regression(t, func(w *world) {
		lost := w.newCluster(t.TempDir())
		w.succeed(lost, tieredEvents)
		w.writeSegments(lost, "read", "unread")
		w.succeed(lost, "group seek billing --topic events --to 1")
		w.succeed(lost, "backup create --to %s", w.backupURL())
		w.writeSegments(lost, "newer", "not uploaded")
		lost.killAll()

		s := w.newCluster(t.TempDir())
		defer s.killAll()
		w.succeed(s, "backup restore --yes --from %s", w.backupURL())
		w.says(s, 0, "events", "group describe billing")
		w.succeed(s, "topic delete events")
		w.succeed(s, "recover remote --yes --from file://%s", lost.storeDir())
		w.succeed(s, "group seek billing --topic events --to 1")
		w.consumes(s, "--group billing --count 2", "unread\nnewer\n")
	})
}

func TestRecoverRemoteCanKeepExpiredRecords(t *testing.T) {
	const advice = "--set retention.ms=-1"
	for flags, want := range map[string]string{"": "", advice: "old\n"} {
		regression(t, func(w *world) {
			lost := w.newCluster(t.TempDir())
			w.succeed(lost, tieredEvents+" --config retention.ms=30s")
			w.writeSegments(lost, "old", "not uploaded")
			lost.killAll()
			time.Sleep(30 * time.Second)

			s := w.newCluster(lost.dir)
			defer s.killAll()
			line := "recover remote --from file://" + s.storeDir()
			w.says(s, 0, advice, line+" --dry-run")
			w.says(s, 2, "key=value", line+" --yes --set retention.ms")
			w.says(s, 1, "no.such.key", line+" --yes --set no.such.key=1")
			w.says(s, 2, "other than", line+" --yes --set remote.storage.enable=false")
			w.succeed(s, "%s --yes %s", line, flags)
			time.Sleep(15 * time.Second)
			w.consumes(s, "--until-end", "old\n")
			w.succeed(s, "cluster config --now")
			time.Sleep(15 * time.Second)
			w.consumes(s, "--until-end", want)
			w.says(s, 0, "--set does not change", line+" --dry-run "+advice)
		})
	}
}

func TestRemoteRecoveryDoesNotWarnOfADiscardedLog(t *testing.T) {
	regression(t, func(w *world) {
		lost := w.newCluster(t.TempDir())
		w.succeed(lost, tieredEvents)
		w.writeSegments(lost, "old", "not uploaded")
		lost.killAll()

		var log strings.Builder
		s := newSite(w.site.host, t.TempDir(), lost.basePort, 1, 0, &log)
		w.others = append(w.others, s)
		s.bootstrap()
		w.succeed(s, "recover remote --yes --from file://%s", lost.storeDir())
		w.consumes(s, "--count 1", "old\n")
		s.killAll()
		if text := log.String(); !strings.Contains(text, `INFO msg="the new leader's log is empty`) {
			w.fail(announced, "the node logged:\n%s", text)
		}
	})
}
