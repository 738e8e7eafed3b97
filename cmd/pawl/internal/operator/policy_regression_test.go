package operator

import (
	"os"
	"path/filepath"
	"testing"
)

const policyPrefix = "pawl.topic.policy."

func TestPoliciesApplyToEveryCommand(t *testing.T) {
	file := filepath.Join(t.TempDir(), "cluster.yaml")
	regression(t, func(w *world) {
		w.must("cluster config --set "+trashSetting+"=3600000 --set min.insync.replicas=2",
			"topic create orders --partitions 3 --replication 1 --config min.insync.replicas=1",
			"backup create --to "+w.backupURL())
		if err := os.WriteFile(file, []byte(w.query(w.site, "cluster export").output()), 0o600); err != nil {
			t.Fatal(err)
		}
		w.must("topic delete orders", "topic create events --partitions 1 --replication 3")
		for _, rule := range []string{"max.partitions=2", "min.insync.replicas=2", "min.replication.factor=3"} {
			w.must("cluster config --set " + policyPrefix + rule)
		}
		for _, c := range [][2]string{
			{"topic create new --partitions 1 --replication 2", "min.replication.factor is 3"},
			{"topic create new --partitions 3 --replication 3", "max.partitions is 2"},
			{"topic create new --partitions 1 --replication 3 --config min.insync.replicas=1", "min.insync.replicas is 2"},
			{"topic add-partitions events 2", "max.partitions is 2"},
			{"topic config events --set min.insync.replicas=1", "min.insync.replicas is 2"},
			{"cluster config --set min.insync.replicas=1", "min.insync.replicas is 2"},
			{"topic replicas events 2", "min.replication.factor is 3"},
			{"cluster move events 0 --to 1,2", "min.replication.factor is 3"},
			{"backup restore --yes --prefix r. --from " + w.backupURL(), "max.partitions is 2"},
			{"cluster apply --yes --file " + file, "max.partitions is 2"},
		} {
			w.says(w.site, 1, policyPrefix+c[1], c[0])
		}
		// A topic that predates the policies can come back, change, move and approach them.
		w.must("topic undelete orders", "topic config orders --set segment.ms=5000", "cluster move orders 0 --to 2",
			"topic replicas orders 2")
		w.must("backup create --to "+w.backupURL(), "backup restore --yes --topic events --prefix r. --from "+w.backupURL())
	})
}

func TestApplyRelaxesAPolicyBeforeItsTopics(t *testing.T) {
	file := filepath.Join(t.TempDir(), "cluster.yaml")
	regression(t, func(w *world) {
		w.must("cluster config --set "+policyPrefix+"max.partitions=3", "topic create orders --partitions 3")
		if err := os.WriteFile(file, []byte(w.query(w.site, "cluster export").output()), 0o600); err != nil {
			t.Fatal(err)
		}
		w.must("topic delete orders", "cluster config --set "+policyPrefix+"max.partitions=2")
		w.must("cluster apply --yes --file "+file, "topic describe orders")
	})
}

func TestPolicyThatRejectsTheDefaultsIsNoted(t *testing.T) {
	regression(t, func(w *world) {
		w.must("cluster config --set num.partitions=3")
		w.says(w.site, 0, "num.partitions is 3", "cluster config --set "+policyPrefix+"max.partitions=2")
	})
}

func TestPoliciesApplyToLinks(t *testing.T) {
	regression(t, func(w *world) {
		create := "link create old --from " + w.source().addr(clientPort, 1)
		w.must("cluster config --set " + policyPrefix + "min.replication.factor=3")
		w.says(w.site, 1, policyPrefix+"min.replication.factor is 3", create+" --replication 2 --dry-run")
		w.must(create + " --replication 3")
		w.sleep(copyDelay)
		w.must("link verify old")
	})
}

func TestClientsListsTheCommandItself(t *testing.T) {
	regression(t, func(w *world) {
		w.says(w.site, 0, "User:ANONYMOUS", "cluster clients")
		w.says(w.site, 0, "[]", "cluster clients --json --search absent")
		w.says(w.site, 1, "down or unknown", "cluster clients --node 9")
	})
}
