package operator

import (
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/kclient"
)

// This file has the commands for groups, transactions, access and schemas.

const group = "billing"

func (w *world) transactionalID() string { return pick(w, "tx-1", "tx-2") }

var clientGenerators = []generator{
	{name: "consume", weight: 1, draw: func(w *world) command {
		return pawl(nil, "consume %s --group %s --from start --count 2 --timeout 3s", w.topic().name, group)
	}},
	{name: "group seek", weight: 2, draw: func(w *world) command {
		p := w.partition()
		offset := p.start + w.rand.Int64N(max(p.end-p.start, 0)+1)
		return pawl(func(o *observation, _ string) error {
			offsets, err := w.site.groupOffsets()
			committed := offsets[p.TopicPartition]
			return expect(err != nil || committed == offset || committed > offset && o.topicByID(p.TopicID) != nil &&
				committed <= o.topicByID(p.TopicID).partitions[p.Partition].start, "the offset is %d", committed)
		}, "group seek %s --topic %s --partition %d --to %d", group, p.Topic, p.Partition, offset)
	}},
	{name: "group seek --shift", needs: "group seek", weight: 1, draw: func(w *world) command {
		p, by := w.partition(), pick[int64](w, -2, 1)
		offsets, _ := w.site.groupOffsets()
		old, ok := offsets[p.TopicPartition]
		require(ok && len(w.jobs) == 0)
		return pawl(ofTopic(w.seen.topicByID(p.TopicID), func(t *topic) error {
			offsets, err := w.site.groupOffsets()
			committed, now := offsets[p.TopicPartition], t.partitions[p.Partition]
			inRange := committed >= min(old+by, p.end) && committed <= max(old+by, now.start)
			return expect(err != nil || inRange, "the offset has moved from %d to %d", old, committed)
		}), "group seek %s --topic %s --partition %d --shift %d", group, p.Topic, p.Partition, by)
	}},
	{name: "group delete", needs: "group seek", weight: 1, draw: func(w *world) command {
		if w.linkSource != nil && w.linkSource.status.State != "stopped" { // the link copies the group again
			return pawl(nil, "group delete %s", group)
		}
		return pawl(w.shows("group list", group, false), "group delete %s", group)
	}},
	{name: "group config", weight: 1, draw: func(w *world) command {
		return pawl(w.shows("group config workers", "earliest", true), "group config workers --set share.auto.offset.reset=earliest")
	}},
	{name: "group redrive", weight: 1, draw: func(w *world) command { return pawl(nil, "group redrive workers --topic %s", w.topic().name) }},
	{name: "txn abort", needs: "transaction", weight: 1, draw: func(w *world) command {
		id := w.transactionalID()
		return pawl(w.shows("txn list --state Ongoing", id, false), "txn abort %s", id)
	}},
	{name: "quota set", weight: 1, draw: func(w *world) command {
		return pawl(w.shows("quota list", "5000000", true), "quota set --client-id app producer_byte_rate=5000000")
	}},
	{name: "quota set --ip", weight: 1, draw: func(w *world) command {
		return pawl(w.shows("quota list", "70000", true), "quota set --ip 127.0.0.1 connection_creation_rate=70000")
	}},
	{name: "quota delete", needs: "quota set", weight: 1, draw: func(w *world) command {
		return pawl(w.shows("quota list", "app", false), "quota delete --client-id app")
	}},
}

// abortHanging looks for hanging transactions, and follows the advice. In a secured cluster the operator may see only topics.
func (w *world) abortHanging() {
	login := ""
	if w.secured {
		login = w.loginWith("--operation all --cluster --topic *")
	}
	j := w.run(command{line: "txn find-hanging --timeout 3s" + login})
	if advice := commandText.FindString(j.errorText()); strings.HasPrefix(advice, "pawl txn abort") {
		w.run(command{line: strings.TrimPrefix(advice, "pawl ") + " --timeout 3s" + login})
	}
}

// loginWith grants permissions to a restricted operator, and returns the flags with which a command logs in as that user.
func (w *world) loginWith(grant string) (flags string) {
	const user = "restricted"
	w.spawn(w.site, command{line: "user create " + user + " --mechanism SCRAM-SHA-256 --timeout 3s", input: user + "\n"}).wait(time.Minute)
	w.query(w.site, "acl create --principal %s %s --timeout 3s", user, grant)
	time.Sleep(20 * time.Millisecond) // for every node to apply the metadata
	file := filepath.Join(w.dir, user+".properties")
	must(os.WriteFile(file, []byte("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-256\nsasl.username="+user+"\nsasl.password="+user+"\n"), 0o600))
	return " --command-config " + file + " --brokers " + strings.Join(w.site.addrs(userPort), ",")
}

var accessGenerators = []generator{
	{name: "user create", weight: 4, draw: func(w *world) command { return w.changeUser("create", pick(w, users...), true) }},
	{name: "user update", needs: "user create", weight: 1, draw: func(w *world) command { return w.changeUser("update", pick(w, users...), true) }},
	{name: "user delete", needs: "user create", weight: 3, draw: func(w *world) command { return w.changeUser("delete", pick(w, users...), false) }},
	{name: "acl create", weight: 5, draw: func(w *world) command { return w.createACL(pick(w, users...)) }},
	{name: "acl delete", needs: "acl create", weight: 3, draw: func(w *world) command {
		require(w.secured)
		user := pick(w, users...)
		return pawl(w.shows("acl list", user, false), "acl delete --principal %s", user)
	}},
}

func (w *world) changeUser(verb, user string, exists bool) command {
	require(w.secured)
	c := pawl(func(o *observation, _ string) error {
		return expect(o.access == nil || (o.access[user] != nil) == exists, "the login of %s is as before", user)
	}, "user %s %s --mechanism SCRAM-SHA-256", verb, user)
	c.input = user + "\n"
	return c
}

func (w *world) createACL(user string) command {
	require(w.secured)
	return pawl(w.shows("acl list", user, true), "acl create --principal %s --operation %s --topic %s%s",
		user, pick(w, "read", "write"), pick(w, w.name(), "*"), w.option(4, "--deny"))
}

// groupOffsets returns the committed offsets of the group.
func (s *site) groupOffsets() (map[kclient.TopicPartition]int64, error) { return s.offsetsOf(group) }

func (s *site) offsetsOf(group string) (offsets map[kclient.TopicPartition]int64, err error) {
	c := s.client()
	offsets = map[kclient.TopicPartition]int64{}
	return offsets, c.At(kclient.CoordinatorKey{Name: group}, func(coordinator int32) error {
		groups, err := c.CommittedOffsets(coordinator, group)
		if err != nil {
			return err
		}
		for _, o := range groups[0].Offsets {
			offsets[o.TopicPartition] = o.Offset
		}
		return groups[0].FirstErr()
	})
}

var schemaGenerators = []generator{
	{name: "schema register", weight: 3, draw: func(w *world) command {
		c := pawl(w.shows("schema list", "customer", true), "schema register customer --format avro --file -")
		c.input = pick(w, `"int"`, `"long"`, `"string"`)
		return c
	}},
	{name: "schema delete", needs: "schema register", weight: 1, draw: func(w *world) command {
		return pawl(w.shows("schema list", "customer", false), "schema delete customer --yes%s", w.option(3, "--permanent"))
	}},
	{name: "schema compatibility", weight: 1, draw: func(w *world) command {
		level := pick(w, "NONE", "FULL")
		return pawl(w.shows("schema compatibility", level, true), "schema compatibility --set %s", level)
	}},
	{name: "schema mode", weight: 1, draw: func(w *world) command {
		mode := pick(w, "READONLY", "READWRITE")
		return pawl(w.shows("schema mode", mode, true), "schema mode --set %s", mode)
	}},
	{name: "schema import", weight: 1, draw: func(w *world) command {
		return pawl(w.shows("schema list --deleted", "invoice", true), "schema import --from http://%s --yes", w.source().addr(registryPort, 1))
	}},
}
