package clusterfile

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/aclcheck"
)

// spec has a nil map for each section that it does not manage.
type spec struct {
	settings settings // cluster-wide
	topics   map[string]topic
	groups   map[string]settings
	quotas   map[entity]settings
	users    map[string]user
	acls     map[acl]int // the value is the line
	complete bool        // the file ends with "end: true"
	openACL  int         // the line of an ACL that ends the file and may be truncated, or 0
}

type settings map[string]setting

type setting struct {
	value  string
	line   int
	linked bool // a cluster link has copied it
}

type topic struct {
	partitions, replication int  // 0 if omitted
	followsSize             bool // the cluster has chosen the replication, and adapts it to its brokers
	settings                settings
	line                    int
}

type user struct {
	mechanisms                map[kadm.ScramMechanism]int // iterations; nil if omitted
	passwordEnv, passwordFile string
	password                  string // set by readPasswords, and never printed
	line                      int
}

// entity has a name for each of entityTypes, or "".
type entity [len(entityTypes)]string

var entityTypes = [...]string{"user", "client-id", "ip"}

// defaultEntity stands for the default of an entity type. An entity that really has this name, after any number of
// backslashes, is written with one more.
const defaultEntity = "<default>"

func needsEscape(name string) bool { return strings.TrimLeft(name, `\`) == defaultEntity }

func (e entity) String() string {
	var parts []string
	for i, name := range e {
		if name != "" {
			parts = append(parts, entityTypes[i]+"="+name)
		}
	}
	return strings.Join(parts, ",")
}

type acl struct {
	principal, host, name string
	kind                  kmsg.ACLResourceType
	pattern               kmsg.ACLResourcePatternType
	operation             kmsg.ACLOperation
	permission            kmsg.ACLPermissionType
}

const clusterResource = "kafka-cluster"

func (a acl) String() string {
	return fmt.Sprintf("%s %s %s on %s %s (%s) from %s", a.principal, aclcheck.Name(a.permission), aclcheck.Name(a.operation),
		aclcheck.Name(a.kind), a.name, aclcheck.Name(a.pattern), a.host)
}

func (a acl) denies() bool { return a.permission == kmsg.ACLPermissionTypeDeny }

func (a acl) creation() kmsg.CreateACLsRequestCreation {
	return kmsg.CreateACLsRequestCreation{
		ResourceType: a.kind, ResourceName: a.name, ResourcePatternType: a.pattern,
		Principal: a.principal, Host: a.host, Operation: a.operation, PermissionType: a.permission,
	}
}

// isInternal reports whether brokers or a schema registry own a topic. Kafka does not flag all of its own, such as
// __remote_log_metadata. Confluent's registry keeps its schemas in _schemas.
func isInternal(topic string) bool {
	return metadata.IsInternal(topic) || strings.HasPrefix(topic, "__") || topic == "_schemas"
}

// keys returns the keys that any of the maps has, sorted by their text.
func keys[M ~map[K]V, K comparable, V any](all ...M) []K {
	texts := map[K]string{}
	for _, m := range all {
		for k := range m {
			texts[k] = fmt.Sprint(k)
		}
	}
	return slices.SortedFunc(maps.Keys(texts), func(a, b K) int { return strings.Compare(texts[a], texts[b]) })
}

func has[K comparable, V any](m map[K]V, key K) bool {
	_, ok := m[key]
	return ok
}

func formatRate(rate float64) string { return strconv.FormatFloat(rate, 'f', -1, 64) }

// definition returns the zero value for a setting that pawl does not know.
func definition(table []*metadata.ConfigDef, name string) metadata.ConfigDef {
	if i := slices.IndexFunc(table, func(d *metadata.ConfigDef) bool { return d.Name == name }); i >= 0 {
		return *table[i]
	}
	return metadata.ConfigDef{}
}

// canonical maps the spellings of one value to the same text, since brokers describe a value in their own spelling.
func canonical(kind metadata.ConfigType, value string) string {
	value = strings.TrimSpace(value)
	switch kind {
	case metadata.BooleanConfig:
		return strings.ToLower(value)
	case metadata.ShortConfig, metadata.IntConfig, metadata.LongConfig:
		if n, err := strconv.ParseInt(value, 10, 64); err == nil {
			return strconv.FormatInt(n, 10)
		}
	case metadata.DoubleConfig:
		if f, err := strconv.ParseFloat(value, 64); err == nil {
			return formatRate(f)
		}
	case metadata.ListConfig:
		var items []string
		for item := range strings.SplitSeq(value, ",") {
			if item = strings.TrimSpace(item); !slices.Contains(items, item) {
				items = append(items, item)
			}
		}
		return strings.Join(items, ",")
	}
	return value
}
