package operator

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
)

// generator draws a step. Its name is the path of the command that it runs, unless it is a fault or a Kafka request.
type generator struct {
	name   string
	weight int
	needs  string                 // a generator that gives this one something to work on
	draw   func(w *world) command // or
	do     func(w *world)
}

type condition = func(o *observation, output string) error

func pawl(holds condition, format string, args ...any) command {
	return command{line: fmt.Sprintf(format, args...), holds: holds}
}

func expect(ok bool, format string, args ...any) error {
	if ok {
		return nil
	}
	return fmt.Errorf(format, args...)
}

func allOf(conditions ...condition) condition {
	return func(o *observation, output string) (err error) {
		for _, holds := range conditions {
			err = errors.Join(err, holds(o, output))
		}
		return err
	}
}

// shows requires that the output of another command has, or lacks, a word.
func (w *world) shows(query, word string, want bool) condition {
	return func(*observation, string) error {
		j := w.query(w.site, "%s", query)
		return expect(j.status != cli.ExitOK || hasWord(j.stdout.String(), word) == want, "pawl %s prints:\n%s", query, j.output())
	}
}

// ofTopic applies a condition to t, if it still exists.
func ofTopic(t *topic, holds func(*topic) error) condition {
	return func(o *observation, _ string) error {
		if now := o.topicByID(t.id); now != nil {
			return holds(now)
		}
		return nil
	}
}

func hasSettings(t *topic, changes []string) condition {
	return ofTopic(t, func(t *topic) error {
		for _, change := range changes {
			if name, value, _ := strings.Cut(change, "="); slices.Contains(observedSettings, name) && t.setting(name) != value {
				return fmt.Errorf("%s is %s", name, t.setting(name))
			}
		}
		return nil
	})
}

func isDeleted(t *topic) condition {
	return ofTopic(t, func(*topic) error { return errors.New("the topic exists") })
}

func isTrimmed(t *topic, partition int32, before int64) condition {
	return ofTopic(t, func(t *topic) error {
		p := t.partitions[partition]
		return expect(p.readErr != nil || p.start >= before, "the log starts at %d", p.start)
	})
}

func hasPartitions(t *topic, count int) condition {
	return ofTopic(t, func(t *topic) error {
		return expect(len(t.partitions) >= count, "it has %d partitions", len(t.partitions))
	})
}

var (
	tieredKinds = []string{"remote.storage.enable=true", "remote.storage.enable=true local.retention.ms=1000", "remote.storage.enable=true local.retention.ms=3600000"}
	topicKinds  = append([]string{"", "", "cleanup.policy=compact min.cleanable.dirty.ratio=0.01"}, tieredKinds...)
)

func (w *world) createTopic(name string, kinds []string) command {
	settings := pick(w, kinds...)
	settings += " segment.ms=2000" + w.option(4, fmt.Sprint("min.insync.replicas=", pick(w, 1, 3)))
	exists := func(o *observation, _ string) error { return expect(o.topics[name] != nil, "the topic does not exist") }
	c := pawl(exists, "topic create %s --partitions %d %s --config %s", name, pick(w, 1, 1, 2), pick(w, "--replication 1", "--replication 2", "", "", "--replication 3"),
		strings.Join(strings.Fields(settings), " --config "))
	age := pick(w, 0, 0, 30*24*time.Hour)
	c.succeeded = func(string) { w.fill(name, age, 3, 0) }
	return c
}

var topicGenerators = []generator{
	{name: "topic create", weight: 2, draw: func(w *world) command {
		if len(w.history) == 0 {
			return w.createTopic(w.focus, topicKinds)
		}
		return w.createTopic(pick(w, topicNames...), topicKinds)
	}},
	{name: "topic delete", weight: 4, draw: func(w *world) command {
		t := w.topic()
		return pawl(isDeleted(t), "topic delete %s", t.name)
	}},
	{name: "topic undelete", needs: "topic delete", weight: 4, draw: func(w *world) command {
		t := pick(w, w.seen.trash...)
		name := pick(w, t.Topic, t.Topic, t.Topic, t.Topic+"-old")
		holds := func(o *observation, _ string) error {
			back := o.topics[name]
			return expect(back != nil && metadata.TrashName(t.Topic, back.id) == t.TrashName, "that topic is not back")
		}
		if name != t.Topic {
			return pawl(holds, "topic undelete %s --as %s", t.TrashName, name)
		}
		return pawl(holds, "topic undelete %s%s", t.TrashName, w.option(2, "--replace"))
	}},
	{name: "topic purge", needs: "topic delete", weight: 1, draw: func(w *world) command {
		t := pick(w, w.seen.trash...)
		return pawl(w.shows("topic list --deleted", t.Topic, false), "topic purge %s --all", t.Topic)
	}},
	{name: "topic config", weight: 6, draw: func(w *world) command {
		t := w.topic()
		changes := w.topicSettings(t)
		withUnits := strings.NewReplacer("ms=3600000", "ms=1h", "bytes=500", "bytes=500B")
		set := withUnits.Replace(strings.Join(changes, " --set "))
		return pawl(hasSettings(t, changes), "topic config %s --set %s%s", t.name, set, w.option(6, "--now"))
	}},
	{name: "topic trim", weight: 1, draw: func(w *world) command {
		t := w.topic()
		p := pick(w, t.partitions...)
		before := w.rand.Int64N(p.end + 1)
		return pawl(isTrimmed(t, p.Partition, before), "topic trim %s --partition %d --before %d", t.name, p.Partition, before)
	}},
	{name: "topic trim --all-partitions", weight: 1, draw: func(w *world) command {
		t := w.topic()
		before := pick(w, "end", "7d")
		var trimmed []condition
		for _, p := range t.partitions {
			least := map[string]int64{"end": p.end}[before]
			trimmed = append(trimmed, isTrimmed(t, p.Partition, least))
		}
		return pawl(allOf(trimmed...), "topic trim %s --all-partitions --before %s", t.name, before)
	}},
	{name: "topic create several", weight: 1, draw: func(w *world) command {
		a, b := w.name(), pick(w, topicNames...)
		return pawl(func(o *observation, _ string) error {
			return expect(o.topics[a] != nil && o.topics[b] != nil, "a topic does not exist")
		}, "topic create %s %s --if-not-exists --replication 3 --config segment.ms=2s", a, b)
	}},
	{name: "topic delete several", needs: "topic create several", weight: 1, draw: func(w *world) command {
		a, b := w.topic(), pick(w, w.seen.userTopics()...)
		return pawl(allOf(isDeleted(a), isDeleted(b)), "topic delete %s %s", a.name, b.name)
	}},
	{name: "dry run", weight: 2, do: (*world).dryRun},
	{name: "topic add-partitions", weight: 1, draw: func(w *world) command {
		t := w.topic()
		return pawl(hasPartitions(t, len(t.partitions)+1), "topic add-partitions %s 1", t.name)
	}},
	{name: "topic replicas", weight: 3, draw: func(w *world) command {
		t, count := w.topic(), pick(w, 1, 2, 3, 3)
		if w.chance(4) {
			return pawl(ofTopic(t, func(now *topic) error {
				for i, p := range t.partitions {
					if after := now.partitions[i].replicas; len(after) < min(2, len(p.isr)) {
						return fmt.Errorf("%v has only the replicas %v", p, after)
					}
				}
				return nil
			}), "topic replicas --auto %s", pick(w, t.name, ""))
		}
		return pawl(ofTopic(t, func(t *topic) error {
			i := slices.IndexFunc(t.partitions, func(p *partition) bool { return len(p.replicas) != count })
			return expect(i < 0, "partition %d has another number", i)
		}), "topic replicas %s %d", t.name, count)
	}},
	{name: "produce", weight: 1, draw: func(w *world) command {
		t, value := w.topic(), fmt.Sprint("line", w.rand.Uint32())
		c := pawl(ofTopic(t, func(t *topic) error {
			p := t.partitions[0]
			for e := range p.records {
				if e.value == value {
					return nil
				}
			}
			return expect(p.readErr != nil || p.stable < p.end || p.start > 0 || w.rolledBack(t), "the record is missing")
		}), "produce %s --partition 0 --key %s", t.name, value)
		c.input = value + "\n"
		return c
	}},
}

// dryRun previews a destructive command. The ledger does not learn of it, so any effect is an unannounced one.
func (w *world) dryRun() {
	t := w.topic()
	p := pick(w, t.partitions...)
	line := pick(w,
		"topic delete "+t.name,
		fmt.Sprintf("topic trim %s --partition %d --before %d", t.name, p.Partition, p.end),
		"topic trim "+t.name+" --all-partitions --before end",
		"topic config "+t.name+" --set "+pick(w, "retention.ms=1", "retention.ms=1 --now", "cleanup.policy=compact"),
		"cluster config --set "+defaultRetention+"=1"+w.option(2, "--now"))
	w.note("pawl %s --dry-run: %s", line, w.query(w.site, "%s --dry-run --timeout 3s", line).output())
}

// rolledBack reports whether a topic has no record that is owed, as after a fault that has destroyed it.
func (w *world) rolledBack(t *topic) bool {
	count, _ := w.ledger.account(t.id, t.name).find(func(entry) bool { return true })
	return count == 0
}

// cancelMove returns a cancellation, which must have ended the reassignment unless it says otherwise.
func (w *world) cancelMove(t *topic, p *partition) command {
	return pawl(func(_ *observation, output string) error {
		moves := w.query(w.site, "cluster moves").stdout.String()
		return expect(w.rebalances || strings.Contains(output, "abandoned replicas") || !strings.Contains("\n"+moves, "\n"+p.String()+" "), "the move remains:\n%s", moves)
	}, "cluster move %s %d --cancel", t.name, p.Partition)
}

var clusterGenerators = []generator{
	{name: "cluster move", weight: 6, draw: func(w *world) command {
		t := w.topic()
		p := pick(w, t.partitions...)
		to := w.assignment(p)
		if flag := pick(w, "", "", "", "--to "+joinIDs(to)+" --no-wait", "--cancel"); flag == "--cancel" {
			return w.cancelMove(t, p)
		} else if flag != "" {
			return pawl(nil, "cluster move %s %d %s", t.name, p.Partition, flag)
		}
		return pawl(ofTopic(t, func(t *topic) error {
			now := t.partitions[p.Partition].replicas
			return expect(sameSet(now, to), "the replicas are %v", now)
		}), "cluster move %s %d --to %s", t.name, p.Partition, joinIDs(to))
	}},
	{name: "cluster drain", weight: 5, draw: func(w *world) command {
		n := w.node()
		return pawl(func(o *observation, _ string) error {
			for _, t := range o.topics {
				for _, p := range t.partitions {
					if slices.Contains(p.replicas, n.id) && w.seen.topicByID(t.id) != nil {
						return fmt.Errorf("%v has the replicas %v", p, p.replicas)
					}
				}
			}
			return nil
		}, "cluster drain %d", n.id)
	}},
	{name: "cluster rebalance", weight: 3, draw: func(w *world) command {
		if flag := pick(w, "--wait", "--wait", "", "--cancel"); flag != "--wait" {
			return pawl(nil, "cluster rebalance %s", flag)
		}
		return pawl(func(*observation, string) error {
			status := w.query(w.site, "cluster rebalance --status")
			return expect(status.status != cli.ExitOK || !strings.Contains(status.output(), "PARTITION") || w.rebalances, "moves remain:\n%s", status.output())
		}, "cluster rebalance --wait")
	}},
	{name: "cluster cordon", weight: 1, draw: func(w *world) command {
		n := w.node()
		return pawl(w.nodeIs(n, "cordoned"), "cluster cordon %d", n.id)
	}},
	{name: "cluster uncordon", needs: "cluster cordon", weight: 1, draw: func(w *world) command {
		n := w.node()
		return pawl(w.nodeIs(n, "in use"), "cluster uncordon %d", n.id)
	}},
	{name: "cluster unregister", needs: "cluster drain", weight: 2, draw: func(w *world) command {
		n := pick(w, append(w.site.stopped(), pick(w, w.members()...))...)
		return pawl(w.nodeIs(n, "unknown"), "cluster unregister %d", n.id)
	}},
	{name: "cluster voters add", weight: 1, draw: func(w *world) command { return w.changeVoter("add", true) }},
	{name: "cluster voters remove", weight: 1, draw: func(w *world) command { return w.changeVoter("remove", false) }},
	{name: "cluster elect", weight: 1, draw: func(w *world) command {
		t := w.topic()
		p := pick(w, t.partitions...)
		if flag := pick(w, "", "--unclean", "--replica"); flag != "--replica" {
			return pawl(nil, "cluster elect %s %d %s", t.name, p.Partition, flag)
		}
		id := pick(w, p.replicas...)
		return pawl(ofTopic(t, func(t *topic) error {
			now := t.partitions[p.Partition]
			return expect(now.Leader == id || !slices.Equal(now.replicas, p.replicas), "the leader is %d", now.Leader)
		}), "cluster elect %s %d --unclean --replica %d", t.name, p.Partition, id)
	}},
	{name: "cluster leaders", weight: 1, draw: func(*world) command { return pawl(nil, "cluster leaders --rebalance") }},
	{name: "cluster dirs move", weight: 2, draw: func(w *world) command {
		require(w.site.dirCount > 1)
		p := w.partition()
		id := pick(w, p.replicas...)
		to := pick(w, w.site.dataDirs(id)...)
		return pawl(func(*observation, string) error {
			var dirs []struct {
				Dir      string
				Replicas []kclient.TopicPartition
			}
			w.queryJSON(&dirs, fmt.Sprint("cluster dirs --node ", id))
			for _, d := range dirs {
				if d.Dir != to && slices.Contains(d.Replicas, p.TopicPartition) {
					return fmt.Errorf("the replica is in %s", d.Dir)
				}
			}
			return nil
		}, "cluster dirs move %s %d --node %d --to %s", p.Topic, p.Partition, id, to)
	}},
	{name: "cluster dirs purge", weight: 1, draw: func(w *world) command {
		id := pick(w, w.partition().replicas...)
		return pawl(func(*observation, string) error {
			var left struct{ Logs []any }
			if w.queryJSON(&left, fmt.Sprint("cluster dirs purge --dry-run --node ", id)); len(left.Logs) > 0 {
				return fmt.Errorf("the node keeps %v", left.Logs)
			}
			return nil
		}, "cluster dirs purge --node %d --yes", id)
	}},
	{name: "cluster config", weight: 4, draw: func(w *world) command {
		change := pick(w, trashSetting+"=86400000", trashSetting+"=86400000", trashSetting+"=8000", trashSetting+"=0",
			defaultRetention+"=-1", defaultRetention+"=6000", "min.insync.replicas=1", "pawl.rebalance.rate=100", "pawl.rebalance.continuous=true")
		name, value, _ := strings.Cut(change, "=")
		if w.chance(5) {
			return pawl(nil, "cluster config --delete %s", name)
		}
		w.rebalances = w.rebalances || name == "pawl.rebalance.continuous"
		w.trashIsShort = w.trashIsShort || change == trashSetting+"=8000"
		return pawl(w.shows("cluster config", value, true), "cluster config --set %s", change)
	}},
	{name: "cluster config --set " + policyPrefix, weight: 1, draw: func(w *world) command {
		rule := policyPrefix + pick(w, "max.partitions", "min.insync.replicas", "min.replication.factor")
		return pawl(w.shows("cluster config", rule, true), "cluster config --set %s=2", rule)
	}},
	{name: "cluster upgrade", weight: 1, draw: func(*world) command { return pawl(nil, "cluster upgrade") }},
	{name: "cluster alerts rules", weight: 1, draw: func(w *world) command {
		return pawl(w.shows("cluster alerts rules", "17", true), "cluster alerts rules --set disk-low.threshold=17")
	}},
	{name: "cluster alerts silence", weight: 1, draw: func(w *world) command {
		return pawl(w.shows("cluster alerts", "maintenance", true), "cluster alerts silence --all --comment maintenance")
	}},
	{name: "cluster alerts unsilence", needs: "cluster alerts silence", weight: 1, draw: func(w *world) command {
		var listed struct{ Silences []struct{ ID string } }
		w.queryJSON(&listed, "cluster alerts")
		id := pick(w, listed.Silences...).ID
		return pawl(func(*observation, string) error {
			listed.Silences = nil
			w.queryJSON(&listed, "cluster alerts")
			return expect(!slices.Contains(listed.Silences, struct{ ID string }{id}), "the silence is still listed")
		}, "cluster alerts unsilence %s", id)
	}},
}

// nodeIs requires that pawl cluster nodes shows a node as "cordoned" or "in use", or that it is "unknown" there.
func (w *world) nodeIs(n *node, want string) condition {
	return func(*observation, string) error {
		var listed []struct {
			Node     int32
			Cordoned bool
		}
		w.queryJSON(&listed, "cluster nodes")
		state := "unknown"
		for _, l := range listed {
			if l.Node == n.id {
				state = map[bool]string{true: "cordoned", false: "in use"}[l.Cordoned]
			}
		}
		return expect(listed == nil || state == want, "the node is %s", state)
	}
}

func (w *world) changeVoter(verb string, votes bool) command {
	n := pick(w, w.members()...)
	return pawl(func(*observation, string) error {
		voters := w.voters()
		return expect(voters == nil || slices.Contains(voters, n.id) == votes, "the voters are %v", voters)
	}, "cluster voters %s %d", verb, n.id)
}

// voters returns nil if the controller does not respond.
func (w *world) voters() []int32 {
	var info struct{ Voters []int32 }
	w.queryJSON(&info, "cluster info")
	return info.Voters
}

// queryJSON leaves result unchanged if the command fails.
func (w *world) queryJSON(result any, line string) {
	if j := w.query(w.site, "%s --json --timeout 3s", line); j.status == cli.ExitOK {
		must(json.Unmarshal([]byte(j.stdout.String()), result))
	}
}
