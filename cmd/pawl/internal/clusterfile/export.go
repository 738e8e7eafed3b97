package clusterfile

import (
	"cmp"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.yaml.in/yaml/v3"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/aclcheck"
)

// object is a YAML mapping that keeps its order: a key, its value, the next key and so on.
type object []any

func (o object) MarshalYAML() (any, error) {
	items := slices.Clone([]any(o))
	for i, item := range items {
		// The library would write these as a merge key, or as a block that does not keep all white space.
		if s, ok := item.(string); ok && utf8.ValidString(s) && (s == "<<" || strings.Contains(s, "\n")) {
			items[i] = &yaml.Node{Kind: yaml.ScalarNode, Style: yaml.DoubleQuotedStyle, Value: s}
		}
	}
	var n yaml.Node
	err := n.Encode(items)
	return &yaml.Node{Kind: yaml.MappingNode, Content: n.Content}, err
}

func objectOf[V any](m map[string]V, convert func(V) any) object {
	o := object{}
	for _, name := range keys(m) {
		o = append(o, name, convert(m[name]))
	}
	return o
}

var needsNoQuotes = regexp.MustCompile(`^(-?[0-9.]*[0-9]|true|false)$`)

func (s settings) object() object {
	return objectOf(s, func(s setting) any {
		if needsNoQuotes.MatchString(s.value) {
			return &yaml.Node{Kind: yaml.ScalarNode, Value: s.value}
		}
		return s.value
	})
}

func (t topic) object() any {
	o := object{"partitions", t.partitions}
	if !t.followsSize {
		o = append(o, "replication", t.replication)
	}
	if len(t.settings) > 0 {
		o = append(o, "settings", t.settings.object())
	}
	return o
}

func (u user) object() any {
	var iterations object
	for _, m := range keys(u.mechanisms) {
		iterations = append(iterations, m.String(), u.mechanisms[m])
	}
	return object{"mechanisms", iterations}
}

func quotaObjects(quotas map[entity]settings) (list []object) {
	for _, e := range keys(quotas) {
		var o object
		for i, name := range e {
			if name != "" {
				o = append(o, entityTypes[i], name)
			}
		}
		list = append(list, append(o, quotas[e].object()...))
	}
	return list
}

func aclObjects(acls map[acl]int) (list []object) {
	withoutOperation := func(a acl) acl {
		a.operation = 0
		return a
	}
	for _, group := range kclient.GroupBy(keys(acls), withoutOperation) {
		operations := &yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle}
		for _, a := range group {
			operations.Content = append(operations.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: aclcheck.Name(a.operation)})
		}
		a := group[0]
		var name any = a.name
		if a.kind == kmsg.ACLResourceTypeCluster && a.name == clusterResource {
			name = true
		}
		o := object{"principal", a.principal, aclcheck.Name(a.permission), operations, aclcheck.Name(a.kind), name}
		if a.pattern != kmsg.ACLResourcePatternTypeLiteral {
			o = append(o, "pattern", aclcheck.Name(a.pattern))
		}
		if a.host != "*" {
			o = append(o, "host", a.host)
		}
		list = append(list, o)
	}
	return list
}

// exportHeader is the first line of an export, by which parse notices that the last one is missing.
const exportHeader = `# Written by pawl cluster export. The file is complete only if its last line is "end: true".`

// export writes the spec of a whole cluster in the form that parse reads.
func (s spec) export(w io.Writer) error {
	file := object{"settings", s.settings.object(), "topics", objectOf(s.topics, topic.object)}
	if s.groups != nil {
		file = append(file, "groups", objectOf(s.groups, func(s settings) any { return s.object() }))
	}
	file = append(file, "quotas", quotaObjects(s.quotas), "users", objectOf(s.users, user.object))
	if s.acls != nil {
		file = append(file, "acls", aclObjects(s.acls))
	}
	if _, err := io.WriteString(w, exportHeader+"\n"); err != nil {
		return err
	}
	encoder := yaml.NewEncoder(w)
	encoder.SetIndent(2)
	return cmp.Or(encoder.Encode(append(file, "end", true)), encoder.Close())
}
