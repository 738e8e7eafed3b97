package metadata

import (
	"slices"
	"strings"
	"testing"
)

// staticConfig has one static setting, which is given as NAME=VALUE, or none.
func staticConfig(pair string) BrokerConfig {
	if name, value, ok := strings.Cut(pair, "="); ok {
		return BrokerConfig{static: []Config{{name, value}}}
	}
	return BrokerConfig{}
}

// reportedImage has a broker for each argument of staticConfig, which it has reported. The ids start at 1.
func reportedImage(t *testing.T, pairs ...string) (image Image) {
	for i, pair := range pairs {
		n := NodeID(i + 1)
		image = mustApply(t, image, &RegisterBroker{Node: n, Epoch: BrokerEpoch(i)},
			&ConfigureBroker{Node: ControllerStaticConfig, Name: NodeDefaultsConfig(n), Value: staticConfig(pair).DataDefaults()})
	}
	return image
}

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
		records := []Record{&ConfigureBroker{Node: 2, Name: RoleConfig, Value: string(c.otherRole)}}
		for i, pair := range []string{c.own, c.other} {
			n := NodeID(i + 1)
			records = append(records, &RegisterBroker{Node: n, Epoch: BrokerEpoch(n), Incarnation: IncarnationID{byte(n)}, Host: "h", Port: 1},
				&ConfigureBroker{Node: ControllerStaticConfig, Name: NodeDefaultsConfig(n), Value: staticConfig(pair).DataDefaults() + ";newer=1"})
		}
		for _, d := range staticConfig(c.dynamic).static {
			records = append(records, &ConfigureBroker{Node: EveryBroker, Name: d.Name, Value: d.Value})
		}
		image, _, err := Apply(Image{}, 1, records)
		if err != nil {
			t.Fatal(err)
		}
		name, want, _ := strings.Cut(c.want, "=")
		if got := staticConfig(c.own).WithDynamic(image, 1).TopicValue(nil, name); got != want {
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

func TestReportReplacesTheStaticDefaults(t *testing.T) {
	for _, c := range []struct{ own, reported, name, want string }{ // want is "" if the setting is not static
		{"log.retention.ms=5", "", "log.retention.ms", "604800000"},
		{"", "log.retention.ms=5", "log.retention.ms", "5"},
		{"", "", MinISRConfig, ""},
		{"", "min.insync.replicas=1", MinISRConfig, "1"},
		{"super.users=User:a", "super.users=User:b", superUsersConfig, "User:a"},
	} {
		if got, _ := staticConfig(c.own).WithReportOf(reportedImage(t, c.reported), 1).StaticValue(c.name); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
	if got := staticConfig("num.partitions=1").DataDefaults(); got != defaultsHeader {
		t.Errorf("a setting with its default value is reported as %q", got)
	}
}

func TestOnlyBrokersThatServeClientsLackAnAuthorizer(t *testing.T) {
	const enforces, lacks, fenced, controller, unreported = 1, 2, 3, 4, 5
	image := mustApply(t, reportedImage(t, AuthorizerConfig+"=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "", "", ""),
		&BrokerChange{Node: fenced, Epoch: fenced - 1, Fenced: true},
		&ConfigureBroker{Node: controller, Name: RoleConfig, Value: string(ControllerRole)},
		&RegisterBroker{Node: unreported, Epoch: unreported - 1})
	enforcing, lacking := image.Authorizers()
	if !slices.Equal(enforcing, []NodeID{enforces}) || !slices.Equal(lacking, []NodeID{lacks}) {
		t.Errorf("nodes %v enforce ACLs, and %v lack an authorizer", enforcing, lacking)
	}
}
