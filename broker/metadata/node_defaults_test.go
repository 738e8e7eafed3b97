package metadata

import (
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
