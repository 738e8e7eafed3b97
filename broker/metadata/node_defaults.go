package metadata

// Each node reports the static settings that decide which records are kept, and the controller stores the reports.
// Where the nodes disagree, all apply the value that keeps the most, so that one node with a forgotten setting deletes
// nothing. A node of an older release reports nothing, and applies its own values.

import (
	"slices"
	"strconv"
	"strings"
)

const (
	nodeDefaultsPrefix = "pawl.node.defaults."
	// defaultsHeader begins a report, which is therefore never empty.
	defaultsHeader = "defaults"
	// FormerRoleMark ends the stored report of a node that has given up a role. All its values still count, because the
	// cluster may have kept records for them.
	FormerRoleMark = ";former.role"
)

// NodeDefaultsConfig names the config of ControllerStaticConfig that holds a node's DataDefaults.
func NodeDefaultsConfig(n NodeID) string { return nodeDefaultsPrefix + strconv.Itoa(int(n)) }

// dataDefault is a broker setting that affects stored data, or who may read it.
type dataDefault struct {
	name      string
	inheritor string // the topic setting that it supplies, or ""
	unusedBy  Role   // the role of the nodes whose value never applies, or ""
	safer     func(a, b string) string
	shared    bool // all nodes apply the safest value
}

var dataDefaults = []dataDefault{
	{"allow.everyone.if.no.acl.found", "", "", preferring("false"), false},
	{"authorizer.class.name", "", "", func(a, b string) string { return max(a, b) }, false},
	{"default.replication.factor", "", BrokerRole, longerLimit, false},
	{"delete.topic.enable", "", BrokerRole, preferring("false"), false},
	{"group.share.delivery.count.limit", "", ControllerRole, longerLimit, false},
	{"log.cleaner.delete.retention.ms", "delete.retention.ms", ControllerRole, longerLimit, true},
	{"log.cleaner.max.compaction.lag.ms", "max.compaction.lag.ms", ControllerRole, longerLimit, true},
	{"log.cleaner.min.compaction.lag.ms", "min.compaction.lag.ms", ControllerRole, longerLimit, true},
	{"log.cleanup.policy", "cleanup.policy", ControllerRole, commonPolicies, true},
	{"log.local.retention.bytes", "local.retention.bytes", ControllerRole, longerLimit, false},
	{"log.local.retention.ms", "local.retention.ms", ControllerRole, longerLimit, false},
	{"log.retention.bytes", "retention.bytes", ControllerRole, longerLimit, true},
	{"log.retention.ms", "retention.ms", ControllerRole, longerLimit, true},
	{"message.max.bytes", "max.message.bytes", ControllerRole, longerLimit, false},
	{minISRConfig, minISRConfig, BrokerRole, longerLimit, false},
	{"offsets.retention.minutes", "", ControllerRole, longerLimit, true},
	{CommitConfig, CommitConfig, ControllerRole, preferring("isr"), false},
	{"pawl.flush", "pawl.flush", ControllerRole, preferring("fsync"), false},
	{TrashRetentionConfig, "", "", longerLimit, true},
	{"producer.id.expiration.ms", "", ControllerRole, longerLimit, false},
	{"transactional.id.expiration.ms", "", ControllerRole, longerLimit, false},
	{"unclean.leader.election.enable", "unclean.leader.election.enable", BrokerRole, preferring("false"), true},
}

// longerLimit returns the higher of two limits, of which a negative one is none.
func longerLimit(a, b string) string {
	x, _ := strconv.ParseInt(a, 10, 64) // both are validated
	y, _ := strconv.ParseInt(b, 10, 64)
	if uint64(y) > uint64(x) {
		return b
	}
	return a
}

func commonPolicies(a, b string) string {
	return strings.Join(slices.DeleteFunc(splitList(a), func(policy string) bool { return !strings.Contains(b, policy) }), ",")
}

func preferring(safe string) func(a, b string) string {
	return func(a, b string) string {
		if b == safe {
			return b
		}
		return a
	}
}

// value returns the setting's effective value, in one spelling and whichever synonym has set it.
func (d dataDefault) value(b BrokerConfig) string {
	if d.inheritor == "" {
		def, _ := findConfig(brokerConfigs, d.name)
		return def.Type.canonical(b.Text(d.name))
	}
	items := splitList(b.TopicValue(nil, d.inheritor))
	slices.Sort(items)
	return strings.Join(items, ",")
}

// TopicValue returns the effective value of a setting, which must be defined, for a topic with these overrides.
func (b BrokerConfig) TopicValue(overrides []Config, name string) string {
	value := topicConfigText(overrides, b, name)
	return topicConfigsByName[name].Type.canonical(value)
}

// DataDefaults encodes the values of the settings that affect stored data. Equal values give equal texts.
func (b BrokerConfig) DataDefaults() string {
	text := defaultsHeader
	for _, d := range dataDefaults {
		if value := d.value(b); value != d.value(BrokerConfig{}) {
			text += ";" + d.name + "=" + value
		}
	}
	return text
}

// decodeDataDefaults skips what it does not understand, which a newer release may have reported.
func decodeDataDefaults(text string) (b BrokerConfig) {
	for pair := range strings.SplitSeq(text, ";") {
		name, value, _ := strings.Cut(pair, "=")
		if d, ok := findConfig(brokerConfigs, name); ok && d.Validate(value) == nil {
			b = b.withStatic(Config{name, value})
		}
	}
	return b
}

// NodeDefault is a static setting with the values that the registered nodes have reported.
type NodeDefault struct {
	Name     string
	Values   []string   // distinct
	Nodes    [][]NodeID // for each of Values
	Safest   string     // the value that keeps the most
	Shared   bool       // all nodes apply Safest
	ReadOnly bool       // no dynamic value can replace them
}

// NodeDefaults returns the settings that affect stored data, or nil if all nodes have reported the same.
func (m Image) NodeDefaults() (defaults []NodeDefault) {
	var reports []brokerConfig
	if m.brokerConfigs != nil {
		m.brokerConfigs.AscendGreaterOrEqual(brokerConfig{node: ControllerStaticConfig, name: nodeDefaultsPrefix}, func(c brokerConfig) bool {
			isReport := c.node == ControllerStaticConfig && strings.HasPrefix(c.name, nodeDefaultsPrefix)
			if isReport {
				reports = append(reports, c)
			}
			return isReport
		})
	}
	if !slices.ContainsFunc(reports, func(c brokerConfig) bool { return c.value != reports[0].value }) {
		return nil
	}
	defaults = make([]NodeDefault, len(dataDefaults))
	decoded := map[string][]string{}
	for b := range m.Brokers() {
		text, reported := m.BrokerConfig(ControllerStaticConfig, NodeDefaultsConfig(b.Node))
		if decoded[text] == nil {
			static := decodeDataDefaults(text)
			for _, d := range dataDefaults {
				decoded[text] = append(decoded[text], d.value(static))
			}
		}
		role := m.Role(b.Node)
		if role == ControllerRole && !m.DedicatedController(b.Node) || strings.HasSuffix(text, FormerRoleMark) {
			role = ""
		}
		for i, d := range dataDefaults {
			if reported && (role == "" || role != d.unusedBy) {
				defaults[i].add(d, b.Node, decoded[text][i])
			}
		}
	}
	return defaults
}

func (n *NodeDefault) add(d dataDefault, node NodeID, value string) {
	if n.Values == nil {
		def, _ := findConfig(brokerConfigs, d.name)
		*n = NodeDefault{Name: d.name, Safest: value, Shared: d.shared, ReadOnly: def.ReadOnly}
	}
	if !slices.Contains(n.Values, value) {
		n.Values, n.Nodes, n.Safest = append(n.Values, value), append(n.Nodes, nil), d.safer(n.Safest, value)
	}
	i := slices.Index(n.Values, value)
	n.Nodes[i] = append(n.Nodes[i], node)
}

// WithReportOf returns b with the static defaults that a node has reported, if it has.
func (b BrokerConfig) WithReportOf(image Image, node NodeID) BrokerConfig {
	if text, ok := image.BrokerConfig(ControllerStaticConfig, NodeDefaultsConfig(node)); ok {
		static := decodeDataDefaults(text)
		for _, d := range dataDefaults {
			b = b.withStatic(Config{d.name, d.value(static)})
		}
	}
	return b
}

// withSafestDefaults replaces each static setting of b that would delete what another node's keeps.
func (b BrokerConfig) withSafestDefaults(image Image) BrokerConfig {
	for i, n := range image.NodeDefaults() {
		d := dataDefaults[i]
		if own := d.value(BrokerConfig{static: b.static}); n.Shared && d.safer(own, n.Safest) != own {
			b = b.withStatic(Config{d.name, d.safer(own, n.Safest)})
		}
	}
	return b
}

// withStatic returns b with one static setting replaced. The settings are cloned, because other copies of b share them.
func (b BrokerConfig) withStatic(c Config) BrokerConfig {
	switch i, found := slices.BinarySearchFunc(b.static, c, compareConfig); {
	case !found:
		b.static = slices.Insert(slices.Clone(b.static), i, c)
	case b.static[i] != c:
		b.static = slices.Clone(b.static)
		b.static[i] = c
	}
	return b
}
