package operator

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/monitor/health"
)

// linkRegression is regression with a link that has caught up.
func linkRegression(t *testing.T, operate func(*world, *source)) {
	regression(t, func(w *world) {
		s := w.source()
		w.must("link create old --from " + s.addr(clientPort, 1))
		w.sleep(copyDelay)
		w.check()
		operate(w, s)
	})
}

// exits requires the status and the output of a command.
func (w *world) exits(status int, line, pattern string) {
	if j := w.run(command{line: line}); j.status != status || !regexp.MustCompile(pattern).MatchString(j.output()) {
		w.fail(done, "pawl %s exits with %d, want %d and %q:\n%s", line, j.status, status, pattern, j.output())
	}
	w.check()
}

// awaitAlert waits for a finding of health, or without a kind until it has none about the link.
func (w *world) awaitAlert(kind health.Kind, pattern string) {
	w.checkWith(green, func(o *observation) error {
		found := slices.ContainsFunc(o.health.Notices, func(p health.Problem) bool {
			return kind == "" && strings.HasPrefix(string(p.Kind), "mirror-") || p.Kind == kind && regexp.MustCompile(pattern).MatchString(p.Text+": "+p.Cause)
		})
		return expect(found == (kind != ""), "want the alert %q with %q", kind, pattern)
	})
}

func TestOpenTransactionCountsAsLag(t *testing.T) {
	linkRegression(t, func(w *world, s *source) {
		route := s.route(kclient.TopicPartition{Topic: sourceTopic})
		w.transactOnSource(route, leaveOpen)
		w.fillSource(sourceTopic, 0, 5)
		w.sleep(time.Minute)
		w.exits(0, "link status old", `mirrored +mirroring +6 +(59|1m)`)
		w.awaitAlert(health.MirrorLag, `mirrored-0 .*open transaction of producer \d+ on the source, from offset 8`)
		w.idleSource()
		w.awaitAlert("", "")
	})
}

func TestLateRecordIsNoticedAfterLocalCleanup(t *testing.T) {
	linkRegression(t, func(w *world, _ *source) {
		w.fillSource(sourceTopic, 0, 1)
		w.exits(0, "link promote old", "note: partition mirrored-0: was written in the last")
		w.fillSource(sourceTopic, 0, 1)
		w.fillSource(sourceTable, 0, 1)
		w.pass(14 * time.Second) // compacts the table's offset 8
		w.must("topic trim mirrored --partition 0 --before 12")
		w.awaitAlert(health.MirrorIncomplete, "partition mirrored-0: has been written on the source since the promotion.* --from 9")
		w.exits(0, "link status old", "stopped, lag unknown")
		w.exits(1, "link verify old", "2 differences")
		w.exits(1, "link delete old", "mirrored-0 has changed")
		w.must("link delete old --force")
		w.awaitAlert("", "")
	})
}

func TestLateMetadataBlocksTheDeletion(t *testing.T) {
	for want, change := range map[string]func(*world){
		"group billing: has committed":     func(w *world) { w.runOnSource("group seek %s --topic %s --to 5", group, sourceTopic) },
		"topic audit: has appeared":        func(w *world) { w.runOnSource("topic create audit") },
		"subject late version 1: has been": func(w *world) { w.registerOnSource("late") },
	} {
		t.Run(strings.Fields(want)[0], func(t *testing.T) {
			linkRegression(t, func(w *world, _ *source) {
				w.must("link promote old", "group seek billing --topic mirrored --to 8")
				change(w)
				w.exits(1, "link delete old", want)
				w.awaitAlert(health.MirrorIncomplete, want)
				w.must("link delete old --force")
				w.awaitAlert("", "")
			})
		})
	}
}

func TestLocalChangesAfterAPromotionRaiseNoAlert(t *testing.T) {
	linkRegression(t, func(w *world, s *source) {
		w.must("link promote old", "group seek billing --topic mirrored --to 0", "topic add-partitions mirrored 1", "schema delete invoice --yes --permanent")
		_ = s.site.stop(s.nodes[0], true)
		w.sleep(copyDelay)
		w.awaitAlert("", "")
		w.startSource()
		w.sleep(copyDelay)
		w.awaitAlert("", "")
		w.must("link delete old")
	})
}

func TestTrialReadBlocksThePromotion(t *testing.T) {
	for name, test := range map[string]struct{ count, want, advice string }{
		"behind": {"1", "is at offset 3 of mirrored-0 here, and at 6 on the source", "group delete billing"},
		"ahead":  {"5", "is at offset 7 of mirrored-0 here, and at 6 on the source", "link update old --exclude-group billing"},
	} {
		t.Run(name, func(t *testing.T) {
			linkRegression(t, func(w *world, _ *source) {
				w.must("consume mirrored --group billing --count " + test.count)
				w.runOnSource("group seek billing --topic mirrored --to 6")
				w.awaitAlert(health.MirrorIncomplete, test.want)
				w.exits(1, "link promote old --timeout 12s", test.want+".* pawl "+test.advice)
				w.must(test.advice, "link promote old")
			})
		})
	}
}

func TestMovedConsumerDoesNotBlockThePromotion(t *testing.T) {
	linkRegression(t, func(w *world, s *source) {
		s.movedUntil = make(chan struct{})
		w.consume(w.site, sourceTopic, s.movedUntil)
		w.sleep(copyDelay)
		w.exits(0, "link promote old", "is at offset 8 of mirrored-0 here, and at 2 on the source")
	})
}

func TestConsumerWithManualAssignmentBlocksThePromotion(t *testing.T) {
	linkRegression(t, func(w *world, _ *source) {
		w.consumeManually(sourceTopic, maxCommitInterval)
		w.sleep(time.Second)
		w.exits(1, "link promote old --timeout 20s", "billing-batch: .* consuming mirrored on the source")
		w.idleSource()
		w.must("link promote old")
	})
}

func TestMirrorThatHasLostItsOldRecordsRaisesAnAlert(t *testing.T) {
	linkRegression(t, func(w *world, _ *source) {
		w.must("topic config mirrored-table --set retention.ms=3600000 --set cleanup.policy=delete --now")
		w.pass(4 * time.Second)
		w.must("topic config mirrored-table --delete retention.ms --delete cleanup.policy")
		w.awaitAlert(health.MirrorIncomplete, "mirrored-table-0: starts at offset 8 here.* delete the topic here")
		w.exits(1, "link verify old", "the mirror starts at offset 8")
		w.must("topic delete mirrored-table", "link promote old")
		w.awaitAlert("", "")
	})
}

func TestMirrorStopsCompactingOnceItsOwnPolicyIsRemoved(t *testing.T) {
	linkRegression(t, func(w *world, _ *source) {
		w.must("topic config mirrored --set cleanup.policy=compact --now", "topic config mirrored --delete cleanup.policy")
		w.exits(0, "topic config mirrored --set cleanup.policy=compact --now", `changing cleanup.policy from "(delete)?" to "compact"`)
		w.must("topic config mirrored --delete cleanup.policy")
	})
}

func TestMirrorThatWasCompactedForAWhileBlocksThePromotion(t *testing.T) {
	linkRegression(t, func(w *world, _ *source) {
		w.compactMirror(sourceTopic)
		w.exits(0, "link promote old --dry-run", "topic mirrored: is compacted here, but not on the source")
		w.must("topic config mirrored --delete cleanup.policy --delete max.compaction.lag.ms")
		w.awaitAlert(health.MirrorIncomplete, "mirrored-0: was compacted here.* offset 0.* delete the topic here")
		w.exits(1, "link verify old", "offset 0: the mirror lacks the record")
		w.exits(1, "link promote old --timeout 12s", "mirrored-0: was compacted here")
		w.must("topic delete mirrored", "link promote old")
		w.awaitAlert("", "")
	})
}

func TestOffsetsThatTheSourceLacksBlockThePromotion(t *testing.T) {
	linkRegression(t, func(w *world, _ *source) {
		w.runOnSource("group delete billing")
		w.must("consume mirrored --group billing-batch --from start --count 3")
		w.exits(1, "link promote old --timeout 12s", "(?s)group billing: has offsets of mirrored only here.*group billing-batch: has offsets of mirrored only here")
		w.must("group delete billing", "link update old --exclude-group billing-batch")
		if j := w.run(command{line: "link promote old"}); j.status != 0 || strings.Contains(j.output(), "only here") {
			w.fail(done, "the advice has not helped:\n%s", j.output())
		}
	})
}

func TestPromotionNamesAnOffsetBeyondTheEnd(t *testing.T) {
	linkRegression(t, func(w *world, s *source) {
		route := s.route(kclient.TopicPartition{Topic: sourceTopic})
		must(s.client().Commit(1, kclient.Committer{Group: batchGroup, Generation: -1},
			[]kclient.GroupOffset{{TopicPartition: route.TopicPartition, TopicID: route.TopicID, Offset: 500}}))
		w.exits(0, "link promote old --dry-run", "billing-batch: is at offset 500 of mirrored-0 on the source.* continues at 8")
		w.runOnSource("group delete %s", batchGroup)
	})
}

func TestPurgedTombstoneBlocksThePromotion(t *testing.T) {
	linkRegression(t, func(w *world, _ *source) {
		w.deleteKeyOnSource(true, true)
		w.awaitAlert(health.MirrorIncomplete, "mirrored-table-0")
		w.exits(1, "link promote old --timeout 12s", "mirrored-table-0 may have keys whose tombstones")
		w.must("topic delete mirrored-table", "link promote old")
	})
}

func TestCopiedOffsetsDoNotExpire(t *testing.T) {
	linkRegression(t, func(w *world, _ *source) {
		w.ageOffsets(false)
		w.ageOffsets(true)
	})
}

func TestUnreachedSizeLimitExplainsNoDeletion(t *testing.T) {
	linkRegression(t, func(w *world, _ *source) {
		w.runOnSource("topic config mirrored --set retention.bytes=%d", neverFullBytes)
		w.must("topic config mirrored --set retention.ms=3600000 --now")
		w.sleep(copyDelay)
		w.must("topic config mirrored --delete retention.ms")
		w.sleep(copyDelay)
		w.exits(1, "link promote old --timeout 8s", "mirrored-0 starts at offset 8 here")
		w.must("topic delete mirrored", "link promote old")
	})
}

func TestFullMirrorDoesNotBlockThePromotion(t *testing.T) {
	linkRegression(t, func(w *world, _ *source) {
		w.must("topic config mirrored --set retention.bytes=300 --now")
		for range 3 {
			w.fillSource(sourceTopic, 0, 8)
			w.sleep(3 * time.Second)
		}
		w.exits(0, "link promote old", "mirrored-0 starts at offset .* because of the mirror's retention")
	})
}

func TestSoftDeletedSchemaBlocksThePromotion(t *testing.T) {
	linkRegression(t, func(w *world, _ *source) {
		const advice = "schema delete invoice --version 1 --permanent"
		w.must("schema delete invoice --yes")
		w.exits(1, "link promote old --timeout 8s", "is soft-deleted here.* pawl "+advice)
		w.must(advice+" --yes", "link promote old", "schema get invoice")
	})
}

func TestPromotionNamesWhatDiffers(t *testing.T) {
	linkRegression(t, func(w *world, _ *source) {
		w.must("link failover old --yes --topic " + sourceTable)
		w.runOnSource("topic trim %s --partition 0 --before 2", sourceTopic)
		w.exits(0, "link promote old", "(?s)mirrored-0: still has offsets that the source has deleted.*mirrored-table: has failed over")
	})
}

func TestUnreachedSizeLimitExplainsNoDeletionInATieredOrCompactedMirror(t *testing.T) {
	for _, tiered := range []bool{true, false} {
		linkRegression(t, func(w *world, _ *source) {
			name := sourceTable
			if tiered {
				name = sourceTopic
				w.must("topic config mirrored --set remote.storage.enable=true --set local.retention.ms=1000")
			} else {
				w.runOnSource("topic config %s --set cleanup.policy=compact,delete --set min.compaction.lag.ms=9000000000", name)
			}
			w.runOnSource("topic config %s --set retention.bytes=%d", name, neverFullBytes)
			w.sleep(copyDelay)
			w.must("topic config " + name + " --set retention.ms=3600000 --now")
			w.sleep(copyDelay)
			w.fillSource(name, 0, 3)
			w.sleep(3 * time.Second)
			w.fillSource(name, 0, 1)
			w.must("topic config " + name + " --delete retention.ms")
			w.sleep(copyDelay)
			w.awaitAlert(health.MirrorIncomplete, name+"-0: starts at offset 8 here")
			w.must("topic delete "+name, "link promote old")
		})
	}
}

func TestAdviceUndeletesAMirrorWhoseNameIsTaken(t *testing.T) {
	linkRegression(t, func(w *world, _ *source) {
		w.must("cluster config --set " + trashSetting + "=86400000")
		id := w.seen.topics[sourceTopic].id
		w.must("topic delete mirrored")
		w.sleep(copyDelay)
		w.follow([]command{{line: "topic undelete mirrored"}}, health.Resource{}, 0)
		if w.seen.topicByID(id) == nil {
			w.fail(adviceWorks, "the topic is not back")
		}
		w.exits(0, "link status old", ": active")
	})
}

func TestFirstOffsetInAnOpenTransactionBlocksTheCutover(t *testing.T) {
	linkRegression(t, func(w *world, s *source) {
		const want = "group billing-batch: has offsets in an open transaction"
		route := s.route(kclient.TopicPartition{Topic: sourceTopic})
		w.holdOffsetOnSource(route)
		w.exits(1, "link promote old --timeout 8s", want)
		w.must("link promote old --topic " + sourceTable)
		w.idleSource()
		w.must("link promote old")
		w.holdOffsetOnSource(route)
		w.exits(1, "link delete old", want)
		w.idleSource()
		w.must("link delete old")
	})
}

func TestMemberWithoutAnOffsetBlocksThePromotion(t *testing.T) {
	linkRegression(t, func(w *world, s *source) {
		j := w.spawn(s.site, pawl(nil, "consume mirrored --group audit --from end"))
		w.sleep(copyDelay)
		w.exits(1, "link promote old --timeout 8s", "group audit: is consuming mirrored on the source, and has not committed")
		j.interrupt()
		<-j.done
		w.must("link promote old")
	})
}

func TestPromotionFailsIfAnEarlierOneWasOvertaken(t *testing.T) {
	linkRegression(t, func(w *world, _ *source) {
		const want = "problem: partition mirrored-0: has been written on the source"
		w.must("link promote old --topic mirrored", "link promote old --topic mirrored")
		w.fillSource(sourceTopic, 0, 1)
		w.exits(1, "link promote old --topic mirrored", want)
		w.exits(1, "link promote old --topic mirrored,mirrored-table --dry-run", want)
		w.exits(1, "link promote old", "(?s)"+want+".*promoted 2 topics")
		w.exits(1, "link promote old", want)
		w.must("link promote old --topic " + sourceTable)
	})
}

func TestAdviceReadsTheSourceAfterAFailover(t *testing.T) {
	linkRegression(t, func(w *world, s *source) {
		w.must("link failover old --yes")
		w.fillSource(sourceTopic, 0, 1)
		advice := "consume mirrored --partition 0 --from 8 --brokers " + s.addr(clientPort, 1)
		w.exits(1, "link verify old", "pawl "+advice)
		w.exits(0, advice+" --until-end --format %o", "^8")
	})
}

func TestAdviceAfterATrialReadKeepsOtherOffsets(t *testing.T) {
	linkRegression(t, func(w *world, _ *source) {
		w.runOnSource("group seek billing --topic mirrored-table --to 8")
		w.must("link promote old --topic mirrored-table", "consume mirrored --group billing --count 1")
		w.exits(1, "link promote old --timeout 12s", "pawl group delete billing --topic mirrored,")
		w.must("group delete billing --topic mirrored", "link promote old")
		w.exits(0, "group describe billing", "mirrored-table")
	})
}

func TestLostOffsetOfAPromotedTopicBlocksThePromotion(t *testing.T) {
	linkRegression(t, func(w *world, _ *source) {
		const advice = "group seek billing --topic mirrored --partition 0 --to 2"
		w.must("link promote old --topic mirrored", "group delete billing")
		w.exits(1, "link promote old --timeout 12s", "has no offset of the promoted partition mirrored-0 here.* pawl "+advice)
		w.must(advice, "link promote old")
	})
}

func TestFailoverOfADeletedTopic(t *testing.T) {
	linkRegression(t, func(w *world, _ *source) {
		w.runOnSource("topic delete mirrored")
		w.must("link failover old --yes")
		w.exits(1, "link verify old", "the source has deleted topic mirrored, so nothing is left to read")
	})
}

func TestLagIsUnknownAfterAFailover(t *testing.T) {
	linkRegression(t, func(w *world, _ *source) {
		w.must("link pause old")
		w.fillSource(sourceTopic, 0, 5)
		w.must("link failover old --yes")
		w.exits(0, "link status old", "stopped, lag unknown")
	})
}
