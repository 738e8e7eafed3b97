package operator

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/internal/testutil/longtest"
	"github.com/pawlbroker/pawl/storage/record"
)

// regression runs a shrunk sequence as code, so that it outlives changes to the generators. Its cluster has one data
// directory for each node, and no static defaults.
func regression(t *testing.T, operate func(*world)) { regressionWith(t, chosenReplication, operate) }

// regressionWith is like regression, with these settings on every node.
func regressionWith(t *testing.T, settings []string, operate func(*world)) {
	longtest.Skip(t)
	result := runWorld(t, sequence{}, nil, nil, func(w *world) {
		w.site.dirCount, w.secured, w.defaults = 1, false, nil
		w.site.settings = slices.Clone(settings)
		for _, n := range w.site.nodes {
			n.settings = nil
		}
		w.begin()
		operate(w)
		w.heal()
		w.roundTrip()
	})
	if result.property != "" {
		t.Errorf("%s: %s\n\n%s", result.property, result.text, strings.Join(result.transcript, "\n"))
	}
}

// must runs commands that have to succeed.
func (w *world) must(lines ...string) {
	for _, line := range lines {
		if j := w.run(command{line: line}); j.status != 0 {
			w.fail(done, "pawl %s fails", line)
		}
		w.check()
	}
}

// pass lets time pass, while each partition gets a record every second.
func (w *world) pass(d time.Duration) {
	for range d / time.Second {
		time.Sleep(time.Second)
		w.check()
	}
}

const tieredOrders = "topic create orders --replication 3 --config remote.storage.enable=true --config local.retention.ms=1000 --config segment.ms=1000"

// leader returns the leader of partition 0 of a topic.
func (w *world) leader(topic string) *node {
	return w.site.nodes[w.seen.topics[topic].partitions[0].Leader-1]
}

func TestRestartedFollowerCatchesUpInItsFirstInstant(t *testing.T) {
	regression(t, func(w *world) {
		w.must(tieredOrders)
		w.stopNodes(true, w.leader("orders"))
		w.pass(5 * time.Second)
	})
}

func TestColdRestoreAdoptsObjectsOfLaterEpochs(t *testing.T) {
	regression(t, func(w *world) {
		w.must(tieredOrders)
		w.copyCold()
		for range 4 {
			w.check()
			n := w.leader("orders")
			w.stopNodes(true, n)
			w.startNodes(n)
		}
		w.pass(4 * time.Second)
		w.restoreCold()
	})
}

func TestMoveKeepsTheLocalCopiesOfACorruptObject(t *testing.T) {
	for _, c := range []struct {
		skip, keepsAll bool
	}{{false, false}, {true, false}, {true, true}} {
		regression(t, func(w *world) {
			w.must(strings.NewReplacer("retention.ms=1000", "retention.ms=3600000", "--replication 3", "--replication 2 --config min.insync.replicas=1").Replace(tieredOrders))
			if c.skip {
				w.must(skipUploaded)
			}
			w.startNodes(w.site.nodes[3])
			w.pass(5 * time.Second)
			orders := w.seen.topics["orders"]
			w.damageObject(orders, w.objects(fmt.Sprintf("%x", orders.id))[0], true)
			w.check()
			to := "4"
			if c.keepsAll {
				to += "," + joinIDs(orders.partitions[0].replicas)
			}
			w.must("cluster move orders 0 --to "+to, "cluster leaders --rebalance")
			w.pass(3 * time.Second)
		})
	}
}

func TestLoweredDefaultLeavesATieredTopicValid(t *testing.T) {
	regression(t, func(w *world) {
		w.must(strings.Replace(tieredOrders, "local.retention.ms=1000", "local.retention.ms=3600000", 1),
			"cluster config --set log.retention.ms=600000", "topic config orders --set segment.ms=2000")
	})
}

func TestObserverWithoutAQuorumIsNotSafeToRestart(t *testing.T) {
	regression(t, func(w *world) {
		observer := w.site.nodes[3]
		w.startNodes(observer)
		var info struct{ Controller int32 }
		w.queryJSON(&info, "cluster info")
		w.stopNodes(false, w.site.selectNodes(func(n *node) bool { return n != observer && n.id != info.Controller })...)
		w.settle()
		w.stopIfSafe(observer, "?verbose")
	})
}

func TestAdviceLeadsToFewerReplicas(t *testing.T) {
	regression(t, func(w *world) {
		w.must("topic create orders --replication 3")
		w.follow([]command{{line: "topic replicas orders 1"}}, health.Resource{Topic: "orders"}, 0)
		if replicas := w.seen.topics["orders"].partitions[0].replicas; len(replicas) != 1 {
			w.fail(adviceWorks, "the replicas are %v", replicas)
		}
	})
}

func TestFewerReplicasKeepTheOnlyIntactCopy(t *testing.T) {
	regression(t, func(w *world) {
		w.must("topic create orders --replication 2 --config min.insync.replicas=1 --config segment.ms=1000")
		w.pass(3 * time.Second)
		orders := w.seen.topics["orders"]
		p := orders.partitions[0]
		if w.corruptFollowers(orders, p); !w.corrupted {
			w.fail(done, "the follower has no segment")
		}
		w.must(fmt.Sprint("cluster move orders 0 --to ", p.replicas[1]))
		w.pass(3 * time.Second)
	})
}

func TestAdviceRevivesAPartitionWithoutALiveReplica(t *testing.T) {
	regression(t, func(w *world) {
		w.must("topic create orders --replication 1 --config min.insync.replicas=1")
		n := w.leader("orders")
		w.destroy(n)
		n.member, n.lost = false, true
		w.settle()
	})
}

func TestOnlyNodeWithTheStoreIsNotSafeToRestart(t *testing.T) {
	regression(t, func(w *world) {
		w.must(tieredOrders)
		w.pass(4 * time.Second)
		leader := w.leader("orders")
		for _, n := range w.site.selectNodes(func(n *node) bool { return n != leader }) {
			must(os.Remove(w.site.mountPoint(n.id)))
		}
		w.storeAway, w.faulted = true, true
		w.pass(10 * time.Second)
		if reasons, _ := leader.broker.RestartEffects(); len(reasons) == 0 || !strings.Contains(reasons[0], "object store") {
			w.fail(done, "the reasons not to stop node %d are %q", leader.id, reasons)
		}
		w.mountStore()
	})
}

func TestDrainAvoidsANodeWithoutTheStore(t *testing.T) {
	regression(t, func(w *world) {
		w.must(strings.Replace(tieredOrders, "--replication 3", "--replication 1 --config min.insync.replicas=1", 1))
		w.pass(4 * time.Second)
		others := w.site.selectNodes(func(n *node) bool { return n.member && n != w.leader("orders") })
		must(os.Remove(w.site.mountPoint(others[0].id)))
		w.storeAway, w.faulted = true, true
		w.pass(10 * time.Second)
		w.must(fmt.Sprint("cluster drain ", w.leader("orders").id))
		if n := w.leader("orders"); n != others[1] {
			w.fail(done, "the replica is on node %d", n.id)
		}
	})
}

func TestReplicasWaitsForAManualMove(t *testing.T) {
	regression(t, func(w *world) {
		w.must("topic create orders --replication 3")
		w.startNodes(w.site.nodes[3])
		w.must("cluster move orders 0 --to 2,3,4 --no-wait", "topic replicas orders 3")
		if replicas := w.seen.topics["orders"].partitions[0].replicas; len(replicas) != 3 {
			w.fail(done, "the replicas are %v", replicas)
		}
	})
}

func TestCommandsStateTheirEffects(t *testing.T) {
	regression(t, func(w *world) {
		says := func(line, text string) {
			if j := w.run(command{line: line}); j.status != 0 || !strings.Contains(j.output(), text) {
				w.fail(announced, "pawl %s does not say %q", line, text)
			}
			w.check()
		}
		w.must("cluster config --set "+trashSetting+"=86400000", "topic create orders --replication 1 --config min.insync.replicas=1")
		says("topic trim orders --partition 0 --before 1", "orders/0 is irreversible")
		n := w.leader("orders")
		w.must("topic delete orders")
		w.stopNodes(true, n)
		w.settle()
		says("topic undelete orders", "orders/0 becomes unreadable")
		w.startNodes(n)
		w.must("topic delete orders")
		says("topic purge orders", "orders is irreversible")
	})
}

func TestMoveFailsIfItsTopicIsDeleted(t *testing.T) {
	regression(t, func(w *world) {
		w.must("cluster config --set "+trashSetting+"=86400000", "topic create orders --replication 3")
		w.startNodes(w.site.nodes[3])
		w.stopNodes(true, w.site.nodes[3])
		move := w.start(command{line: "cluster move orders 0 --to 2,3,4"})
		w.sleep(time.Second)
		w.must("topic delete orders")
		if !move.wait(time.Minute) || !strings.Contains(move.errorText(), "deleted") {
			w.fail(done, "the move does not fail")
		}
	})
}

func TestDefaultRetentionAppliesInTheTrash(t *testing.T) {
	regression(t, func(w *world) {
		w.must("cluster config --set "+trashSetting+"=86400000", "topic create orders --replication 3 --config segment.ms=1000")
		w.pass(3 * time.Second)
		w.must("topic delete orders")
		if j := w.run(command{line: "cluster config --set log.retention.ms=2000 --now"}); !strings.Contains(j.output(), "records of orders@") {
			w.fail(announced, "the command does not name the topic in the trash")
		}
		w.pass(15 * time.Second)
		w.must("cluster config --set log.retention.ms=-1", "topic undelete orders")
	})
}

func TestRestoreOfAPrunedBackupSaysSo(t *testing.T) {
	regression(t, func(w *world) {
		w.must("topic create orders --replication 3 --partitions 12") // more than a restore reads at a time
		id := backupID(w.run(pawl(nil, "backup create --to %s", w.backupURL())).output())
		w.must("backup create --full --to " + w.backupURL())
		restore := pawl(nil, "backup restore --from %s --id %s --yes --topic orders --prefix %s --rate 100", w.backupURL(), id, restoredPrefix)
		first := w.start(restore)
		w.sleep(300 * time.Millisecond)
		for _, key := range []string{objstore.BackupPrefix + id, "data/" + id} { // as the --keep of another cluster does
			w.remove(filepath.Join(w.dir, "backups", key))
		}
		first.wait(time.Minute)
		if w.check(); !strings.Contains(first.errorText(), "was deleted") || !w.health.affects(restoredPrefix+"orders") {
			w.fail(done, "the restore does not report the deletion")
		}
		w.follow([]command{restore}, health.Resource{}, 0)
		if w.seen.topics[restoredPrefix+"orders"] != nil {
			w.fail(adviceWorks, "the incomplete topic remains")
		}
	})
}

func TestDisablingTieringAfterAMoveKeepsWhatIsOnDisk(t *testing.T) {
	for _, wait := range []time.Duration{500, 1500} {
		regression(t, func(w *world) {
			w.must(strings.NewReplacer("retention.ms=1000", "retention.ms=3600000", "--replication 3", "--replication 2").Replace(tieredOrders), skipUploaded)
			w.startNodes(w.site.nodes[3])
			w.pass(5 * time.Second)
			w.must(fmt.Sprint("cluster move orders 0 --no-wait --to 4,", w.seen.topics["orders"].partitions[0].replicas[1]))
			w.sleep(wait * time.Millisecond)
			w.run(command{line: disableTiering})
			w.pass(2 * time.Second)
		})
	}
}

func TestAbandonedMoveKeepsTheOnlyIntactCopy(t *testing.T) {
	for _, flags := range []string{"--cancel", "--to 4"} {
		regression(t, func(w *world) {
			w.must("topic create orders --replication 1 --config min.insync.replicas=1 --config segment.ms=1000")
			w.startNodes(w.site.nodes[3])
			w.pass(3 * time.Second)
			orders := w.seen.topics["orders"]
			p := w.stallMove(orders, orders.partitions[0])
			w.stopNodes(true, w.site.nodes[3])
			w.corruptFollowers(orders, p)
			w.must("cluster move orders 0 --no-wait " + flags)
			w.pass(5 * time.Second)
		})
	}
}

func TestAdviceForARenamedUnfinishedRestore(t *testing.T) {
	regression(t, func(w *world) {
		w.must("cluster config --set "+trashSetting+"=86400000", "topic create orders --replication 3", "backup create --to "+w.backupURL())
		restore := w.start(pawl(nil, "backup restore --from %s --yes --topic orders --prefix %s --rate 10", w.backupURL(), restoredPrefix))
		w.sleep(time.Second)
		w.interrupt(restore)
		w.must("topic delete restored.orders", "topic undelete restored.orders --as audit")
		w.pass(3 * time.Second)
		const keep = "topic config audit --delete pawl.restore.id --delete pawl.restore.pending"
		if !slices.ContainsFunc(w.findings(), func(p health.Problem) bool { return strings.Contains(p.NextStep, keep) }) {
			w.fail(adviceWorks, "health advises %v", w.findings())
		}
		w.must(keep)
	})
}

const disableTiering = "topic config orders --set remote.storage.enable=false --set " + deleteOnDisable

func TestDisablingTieringKeepsTheObjectsOfACorruptLog(t *testing.T) {
	regression(t, func(w *world) {
		w.must(strings.NewReplacer("retention.ms=1000", "retention.ms=3600000", "--replication 3", "--replication 1 --config min.insync.replicas=1").Replace(tieredOrders))
		w.pass(5 * time.Second)
		orders := w.seen.topics["orders"]
		p := orders.partitions[0]
		w.corruptLog(orders, p, p.Leader)
		j := w.run(command{line: disableTiering})
		if w.sleep(2 * time.Second); !strings.Contains(j.errorText(), "has not verified orders-0") || len(w.objects("*")) == 0 {
			w.fail(announced, "the objects are given up")
		}
		w.faulted = true
		w.must(fmt.Sprint("topic trim orders --partition 0 --before ", p.end-1))
		w.pass(15 * time.Second)
		w.must(disableTiering)
	})
}

func TestDisablingTieringWaitsForASlowVerification(t *testing.T) {
	regression(t, func(w *world) {
		w.must(strings.Replace(tieredOrders, "retention.ms=1000", "retention.ms=3600000", 1), "cluster config --set pawl.rebalance.rate=1024")
		w.fill("orders", 0, 10, 2048)
		w.pass(3 * time.Second)
		w.exits(1, disableTiering, "repeat the request")
		w.sleep(20 * time.Second)
		w.must(disableTiering)
	})
}

func TestFollowersKeepWhatTheirLeaderHasSkipped(t *testing.T) {
	regression(t, func(w *world) {
		w.must(strings.Replace(tieredOrders, "retention.ms=1000", "retention.ms=3600000", 1), skipUploaded)
		w.startNodes(w.site.nodes[3])
		w.pass(5 * time.Second)
		before := w.seen
		w.must("cluster move orders 0 --to 4,1,2", "cluster leaders --rebalance")
		w.pass(5 * time.Second)
		if w.seen.topics["orders"].partitions[0].localStart == 0 {
			w.fail(done, "the leader has skipped nothing")
		}
		w.seen = before
		if w.refreshLocalStarts(); before.topics["orders"].partitions[0].localStart != 0 {
			w.fail(announced, "the followers have deleted the skipped records")
		}
		w.exits(1, disableTiering, "node 4 lacks those")
		w.must("topic config orders --set local.retention.ms=1000")
		w.pass(8 * time.Second)
		w.must(disableTiering)
	})
}

func TestCancellationKeepsAnIntactCopyThatIsOutOfSync(t *testing.T) {
	regression(t, func(w *world) {
		w.must("topic create orders --replication 1 --config min.insync.replicas=1 --config segment.ms=1000")
		w.startNodes(w.site.nodes[3])
		w.pass(3 * time.Second)
		orders := w.seen.topics["orders"]
		p := w.stallMove(orders, orders.partitions[0])
		leader := w.leader("orders")
		w.corruptFollowers(orders, p)
		// The quorum needs the stopped target, which must not complete the move.
		stopped := w.site.stopped()
		w.run(pawl(nil, "cluster move orders 0 --no-wait --to %d,4", leader.id))
		w.stopNodes(true, w.site.nodes[3])
		w.startNodes(stopped...)
		w.stopNodes(true, leader)
		w.settle()
		if w.run(command{line: "cluster move orders 0 --no-wait --cancel"}).status != 0 {
			w.fail(done, "the cancellation fails")
		}
		w.startNodes(leader)
		w.pass(5 * time.Second)
	})
}

func TestColdRestoreFencesAnOlderTransactionalProducer(t *testing.T) {
	for _, restores := range []bool{false, true} {
		regression(t, func(w *world) {
			const transactionCoordinator = 1
			id := "older"
			w.must("topic create orders --replication 3", "topic create events --replication 3")
			retry := func(f func(coordinator int32) error) (err error) {
				for range 10 {
					if err = w.site.client().At(kclient.CoordinatorKey{Type: transactionCoordinator, Name: id}, f); err == nil {
						break
					}
					time.Sleep(500 * time.Millisecond)
				}
				return err
			}
			var producer *record.Producer
			initialize := func(coordinator int32) (err error) {
				producer, err = w.producers.initProducer(coordinator, &id)
				return err
			}
			write := func(topic string) error {
				return retry(func(int32) error {
					r := w.producers.newRecord(w.site.client().Routes(kclient.TopicPartition{Topic: topic})[0], time.Now())
					return w.producers.send(&r, record.Options{Producer: producer, Transactional: true}, &id)
				})
			}
			commit := func(coordinator int32) error {
				resp, err := kclient.Send[*kmsg.EndTxnResponse](w.site.client(), coordinator,
					&kmsg.EndTxnRequest{TransactionalID: id, ProducerID: int64(producer.ID), ProducerEpoch: int16(producer.Epoch), Commit: true})
				if err != nil {
					return err
				}
				return kerr.ErrorForCode(resp.ErrorCode)
			}
			w.producers.transactionMillis = 600_000
			must(retry(initialize))
			w.copyCold()
			must(write("orders"))
			if restores {
				w.restoreCold()
			} else {
				w.stopNodes(false, w.members()...)
				w.startNodes(w.members()...)
			}
			w.check()
			if err := errors.Join(write("events"), retry(commit)); (err != nil) != restores {
				w.fail(announced, "with restore %t, the transaction ends with %v", restores, err)
			}
			must(errors.Join(retry(initialize), write("events"), retry(commit)))
		})
	}
}

func TestLoweredLocalRetentionKeepsTheRecordsOfACorruptObject(t *testing.T) {
	regression(t, func(w *world) {
		w.must(strings.Replace(tieredOrders, "retention.ms=1000", "retention.ms=3600000", 1))
		w.pass(5 * time.Second)
		orders := w.seen.topics["orders"]
		w.damageObject(orders, w.objects(fmt.Sprintf("%x", orders.id))[0], true)
		w.must("topic config orders --set local.retention.ms=1000")
		w.pass(10 * time.Second)
		if p := w.seen.topics["orders"].partitions[0]; p.readErr != nil || p.localStart < orders.partitions[0].end {
			w.fail(announced, "the local start is %d, and reading gives %v", p.localStart, p.readErr)
		}
	})
}

func TestReplicaKeepsItsRecordsAfterAnUnverifiedElection(t *testing.T) {
	for _, movedAway := range []string{"never", "after its return", "before its return"} {
		t.Run(movedAway, func(t *testing.T) {
			regression(t, func(w *world) {
				w.must("topic create orders --partitions 1 --replication 3")
				orders := w.seen.topics["orders"]
				absent := w.electOldCopy(orders, orders.partitions[0], w.kill)
				move := func(flags string) {
					if w.run(pawl(nil, "cluster move orders 0 %s", flags)).status != 0 {
						w.fail(done, "the move fails")
					}
					w.settle()
				}
				switch movedAway {
				case "never":
					w.startNodes(absent)
				case "after its return":
					w.startNodes(absent)
					move("--to 4,1")
				case "before its return":
					move("--to 4,1")
					w.startNodes(absent)
					if !strings.Contains(w.query(w.site, "cluster health").stdout.String(), "a log of orders-0") {
						w.fail(announced, "health reports no stray log")
					}
					move("--to 4,1,5 --no-wait")
				}
				w.keepDiverged(absent)
				w.check()
			})
		})
	}
}

func TestCancellationNamesTheReplicasThatRemain(t *testing.T) {
	regression(t, func(w *world) {
		w.must("topic create orders --replication 1 --config min.insync.replicas=1")
		w.startNodes(w.site.nodes[3])
		w.check()
		orders := w.seen.topics["orders"]
		if j := w.run(w.cancelMove(orders, w.stallMove(orders, orders.partitions[0]))); !strings.Contains(j.output(), "keeps its abandoned replicas") {
			w.fail(done, "the cancellation does not say that the abandoned leader remains")
		}
	})
}

func TestUncleanElectionNamesItsLoss(t *testing.T) {
	regression(t, func(w *world) {
		w.must("topic create orders --replication 3")
		j := w.run(pawl(nil, "cluster elect orders 0 --unclean --replica %d", w.leader("orders").id%3+1))
		if !strings.Contains(j.output(), "orders/0 is irreversible") {
			w.fail(announced, "the election does not say what it drops")
		}
	})
}

func TestLocalRetentionKeepsTheRecordsOfACorruptObject(t *testing.T) {
	regression(t, func(w *world) {
		w.must(strings.Replace(tieredOrders, "retention.ms=1000", "retention.ms=15000", 1))
		w.pass(5 * time.Second)
		orders := w.seen.topics["orders"]
		w.damageObject(orders, w.objects(fmt.Sprintf("%x", orders.id))[0], true)
		w.pass(25 * time.Second)
		if p := w.seen.topics["orders"].partitions[0]; p.readErr != nil || p.localStart < orders.partitions[0].end {
			w.fail(announced, "the local start is %d, and reading gives %v", p.localStart, p.readErr)
		}
	})
}

func TestRunningNodeKeepsTheRecordsOfARemovedReplica(t *testing.T) {
	for _, name := range []string{"diverged in disk2", "frozen in disk1", "frozen in disk2"} {
		t.Run(name, func(t *testing.T) {
			fault, disk, _ := strings.Cut(name, " in ")
			regression(t, func(w *world) {
				w.must("topic create orders --partitions 1 --replication 3")
				w.site.dirCount = 2
				orders, resume := w.seen.topics["orders"], func() {}
				absent := w.electOldCopy(orders, orders.partitions[0], func(n *node) {
					w.succeed(w.site, "cluster dirs move orders 0 --node %d --to %s", n.id, filepath.Join(w.site.nodeDir(n.id), disk))
					w.pass(2 * time.Second)
					if fault == "frozen" {
						resume = w.site.freeze(n)
					} else {
						w.kill(n)
					}
				})
				if fault == "diverged" {
					w.startNodes(absent)
				}
				w.succeed(w.site, "cluster move orders 0 --to 4,1")
				resume()
				w.sleep(6 * time.Second)
				if fault == "frozen" {
					if !strings.Contains(w.query(w.site, "cluster health").stdout.String(), "a log of orders-0") {
						w.fail(announced, "health reports no stray log")
					}
					w.succeed(w.site, "cluster move orders 0 --to 4,1,5 --no-wait")
				}
				w.keepDiverged(absent)
				w.check()
			})
		})
	}
}

func TestRecoveredObjectsAreNotOfferedForDeletion(t *testing.T) {
	for _, wait := range []time.Duration{13 * time.Second, 18 * time.Second} { // sweeps are 10 s apart
		regression(t, func(w *world) {
			w.copyCold()
			w.must(tieredOrders)
			w.pass(15 * time.Second)
			w.restoreCold()
			w.pass(wait)
			w.must("recover remote --yes --from file://" + w.site.storeDir())
			w.deleteKeptObjects()
		})
	}
}

func TestRemovedVotersDoNotMakeARestartSafe(t *testing.T) {
	regression(t, func(w *world) {
		w.must("cluster voters remove 3")
		w.stopIfSafe(w.site.nodes[0], "?strict")
	})
}

func TestRestoreNamesTopicsThatAreOpenToAll(t *testing.T) {
	regression(t, func(w *world) {
		url := "file://" + t.TempDir()
		w.must("topic create orders --replication 3", "backup create --to "+url)
		s := newSite(w.site.host, t.TempDir(), 330, 3, 0, w.site.log)
		w.others = append(w.others, s)
		s.settings = slices.Concat(w.site.settings, securedSettings, []string{"allow.everyone.if.no.acl.found=true"})
		s.bootstrap()
		defer s.killAll()
		for _, scope := range []string{"", " --topic orders"} {
			if j := w.query(s, "backup restore --dry-run --from %s%s", url, scope); !strings.Contains(j.output(), "every principal can use topic orders") {
				w.fail(announced, "the plan does not say that orders is open:\n%s", j.output())
			}
		}
	})
}

func TestADeletionSaysThatTheTrashGivesWay(t *testing.T) {
	regression(t, func(w *world) {
		w.site.settings = append(w.site.settings, fmt.Sprint("pawl.disk.max.bytes=", smallDiskBytes))
		nodes := w.site.running()
		w.stopNodes(false, nodes...)
		w.startNodes(nodes...)
		w.must("cluster config --set "+trashSetting+"=3600000", "topic create orders --replication 3", "topic create "+fillerTopic+" --replication 3", "topic delete orders")
		const valueBytes = 256 << 10
		w.fill(fillerTopic, 0, smallDiskBytes/valueBytes, valueBytes)
		if w.pass(15 * time.Second); !w.seen.health.reports("trash-evicted", "orders") {
			w.fail(done, "the topic was not evicted")
		}
	})
}

func TestARepeatedRestoreSaysThatItWritesNoOffsets(t *testing.T) {
	regression(t, func(w *world) {
		w.must("topic create orders --replication 3", "group seek readers --topic orders --to 0", "backup create --to "+w.backupURL(), "topic delete orders")
		restore := "backup restore --yes --from " + w.backupURL()
		w.must(restore + " --skip-offsets")
		if out := w.run(command{line: restore}).output(); !strings.Contains(out, " 0 groups") || !strings.Contains(out, "after deleting them") {
			w.fail(done, "the restore claims the group")
		}
		w.must("topic delete orders", restore, "group describe readers")
	})
}

func TestCordoningTheLastNodeSaysSo(t *testing.T) {
	regression(t, func(w *world) {
		for id := 1; id <= 3; id++ {
			if warns := strings.Contains(w.run(pawl(nil, "cluster cordon %d", id)).output(), "every broker is cordoned"); warns != (id == 3) {
				w.fail(done, "node %d: warning %t", id, warns)
			}
		}
		w.must("cluster uncordon 1", "cluster uncordon 2", "cluster uncordon 3")
	})
}

func TestAnUnreadableBackupDisplacesNoIntactOne(t *testing.T) {
	regression(t, func(w *world) {
		create := "backup create --to " + w.backupURL()
		w.must("topic create orders --replication 3")
		intact := backupID(w.run(command{line: create}).output())
		damaged := backupID(w.run(command{line: create}).output())
		manifest := filepath.Join(strings.TrimPrefix(w.backupURL(), "file://"), "backups", damaged)
		if err := os.Truncate(manifest, 10); err != nil {
			t.Fatal(err)
		}
		w.must(create + " --keep 2 --yes")
		if err := os.Remove(manifest); err != nil {
			t.Fatal(err)
		}
		w.must("backup verify --from " + w.backupURL() + " --id " + intact)
	})
}

func TestANewNodeInheritsNoRetention(t *testing.T) {
	regression(t, func(w *world) {
		w.must("topic create orders --replication 3")
		n := w.site.spares()[0]
		w.startNodes(n)
		w.must(fmt.Sprint("cluster config --set log.retention.ms=2000 --node ", n.id))
		w.stopNodes(true, n)
		w.must(fmt.Sprint("cluster unregister ", n.id))
		w.startNodes(n)
		if j := w.run(pawl(nil, "cluster config --node %d", n.id)); j.status != 0 || strings.Contains(j.output(), "dynamic_broker_config") {
			w.fail(done, "the node has the settings of its predecessor")
		}
	})
}

func TestADrainWaitsForTheMovesOfAnUnregisteredNode(t *testing.T) {
	regression(t, func(w *world) {
		w.must("topic create orders --replication 3", "cluster config --set pawl.rebalance.rate=100")
		w.fill("orders", 0, 20, 200<<10)
		w.startNodes(w.site.spares()[0])
		w.stopNodes(false, w.site.nodes[1])
		w.settle()
		w.run(command{line: "cluster drain 2 --timeout 1s"})
		w.must("cluster unregister 2", "cluster drain 2 --dry-run", "cluster config --delete pawl.rebalance.rate")
	})
}

func TestARestoreNamesAGroupOfAnotherType(t *testing.T) {
	regression(t, func(w *world) {
		w.must("topic create orders --replication 3", "group seek readers --topic orders --to 0", "backup create --to "+w.backupURL(), "topic delete orders",
			"topic create events --replication 3", "group seek readers --share --topic events --to 0")
		restore := "backup restore --yes --from " + w.backupURL()
		if j := w.run(command{line: restore}); j.status == 0 || !strings.Contains(j.output(), "pawl group delete") {
			w.fail(adviceWorks, "the restore does not name the remedy")
		}
		w.must("group delete readers", restore, "group describe readers")
	})
}
