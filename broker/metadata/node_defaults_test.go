package metadata

import (
	"slices"
	"strings"
	"testing"
)

func TestNodesApplyTheDefaultThatKeepsMost(t *testing.T) {
	for _, c := range []struct {
		own, other string // static settings of nodes 1 and 2
		otherRole  Role
		dynamic    string // cluster-wide
		want       string // a topic setting on node 1
	}{
		{other: "log.retention.ms=-1", want: "retention.ms=-1"},
		{own: "log.retention.ms=5", other: "log.retention.hours=1", want: "retention.ms=3600000"},
		{own: "log.retention.hours=2", other: "log.retention.hours=1", want: "retention.ms=7200000"},
		{own: "log.retention.bytes=5", want: "retention.bytes=-1"},
		{own: "log.retention.ms=5", otherRole: ControllerRole, want: "retention.ms=5"},
		{other: "log.retention.ms=-1", dynamic: "log.retention.ms=5", want: "retention.ms=5"},
		{other: "log.cleanup.policy=compact", want: "cleanup.policy="},
		{own: "log.cleanup.policy=delete,compact", other: "log.cleanup.policy=compact", want: "cleanup.policy=compact"},
		{own: "unclean.leader.election.enable=TRUE", want: "unclean.leader.election.enable=false"},
		{own: "unclean.leader.election.enable=true", otherRole: BrokerRole, want: "unclean.leader.election.enable=true"},
	} {
		static := func(pair string) BrokerConfig {
			if name, value, ok := strings.Cut(pair, "="); ok {
				return BrokerConfig{static: []Config{{name, value}}}
			}
			return BrokerConfig{}
		}
		records := []Record{&ConfigureBroker{Node: 2, Name: RoleConfig, Value: string(c.otherRole)}}
		for i, pair := range []string{c.own, c.other} {
			n := NodeID(i + 1)
			records = append(records, &RegisterBroker{Node: n, Epoch: BrokerEpoch(n), Incarnation: IncarnationID{byte(n)}, Host: "h", Port: 1},
				&ConfigureBroker{Node: ControllerStaticConfig, Name: NodeDefaultsConfig(n), Value: static(pair).DataDefaults() + ";newer=1"})
		}
		for _, d := range static(c.dynamic).static {
			records = append(records, &ConfigureBroker{Node: EveryBroker, Name: d.Name, Value: d.Value})
		}
		image, _, err := Apply(Image{}, 1, records)
		if err != nil {
			t.Fatal(err)
		}
		name, want, _ := strings.Cut(c.want, "=")
		if got := static(c.own).WithDynamic(image, 1).TopicValue(nil, name); got != want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestEachDifferingDefaultIsReported(t *testing.T) {
	const authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	cases := []struct{ name, value, safest string }{ // node 2 has value, and node 1 the default
		{"allow.everyone.if.no.acl.found", "true", "false"},
		{"authorizer.class.name", authorizer, authorizer},
		{"default.replication.factor", "5", "5"},
		{"delete.topic.enable", "false", "false"},
		{"group.share.delivery.count.limit", "9", "9"},
		{"log.cleaner.delete.retention.ms", "5", "86400000"},
		{"log.cleaner.max.compaction.lag.ms", "5", "9223372036854775807"},
		{"log.cleaner.min.compaction.lag.ms", "5", "5"},
		{"log.cleanup.policy", "compact,delete", "delete"},
		{"log.flush.interval.messages", "5", "5"},
		{"log.flush.interval.ms", "5", "5"},
		{"log.local.retention.bytes", "5", "-2"},
		{"log.local.retention.ms", "5", "-2"},
		{"log.retention.bytes", "5", "-1"},
		{"log.retention.ms", "-1", "-1"},
		{"message.max.bytes", "2000000", "2000000"},
		{"min.insync.replicas", "3", "3"},
		{"num.partitions", "4", "4"},
		{"offsets.retention.minutes", "10080", "-1"},
		{"pawl.commit", "quorum", "isr"},
		{"pawl.dead.letters.enable", "false", "true"},
		{"pawl.flush", "os", "fsync"},
		{"pawl.topic.policy.max.partitions", "5", "5"},
		{"pawl.topic.policy.min.insync.replicas", "5", "5"},
		{"pawl.topic.policy.min.replication.factor", "5", "5"},
		{"pawl.trash.retention.ms", "5", "5"},
		{"producer.id.expiration.ms", "3600000", "86400000"},
		{"super.users", "User:b; User:a", summarizePrincipals("User:a;User:b")},
		{"transactional.id.expiration.ms", "5", "604800000"},
		{"unclean.leader.election.enable", "true", "false"},
	}
	if len(cases) != len(dataDefaults) {
		t.Errorf("%d cases for %d settings", len(cases), len(dataDefaults))
	}
	for _, c := range cases {
		var records []Record
		for i, static := range [][]Config{nil, {{c.name, c.value}}} {
			n := NodeID(i + 1)
			records = append(records, &RegisterBroker{Node: n, Epoch: BrokerEpoch(n), Incarnation: IncarnationID{byte(n)}, Host: "h", Port: 1},
				&ConfigureBroker{Node: ControllerStaticConfig, Name: NodeDefaultsConfig(n), Value: BrokerConfig{static: static}.DataDefaults()})
		}
		image, _, err := Apply(Image{}, 1, records)
		if err != nil {
			t.Fatal(err)
		}
		got := slices.DeleteFunc(slices.Clone(image.NodeDefaults()), func(d NodeDefault) bool { return len(d.Values) < 2 })
		if c.name == superUsersConfig {
			c.value = c.safest
		}
		if len(got) != 1 || got[0].Name != c.name || got[0].Values[1] != c.value || got[0].Safest != c.safest {
			t.Errorf("%+v: got %+v", c, got)
		}
	}
}
