package controller

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// This file computes the overrides that result from an AlterConfigs or IncrementalAlterConfigs request,
// for any type of resource.

// configOp is one requested change of a setting.
type configOp struct {
	name  string
	op    kmsg.IncrementalAlterConfigOp
	value *string
}

// maxConfigOps limits the changes to one resource. No resource has that many settings.
const maxConfigOps = 1000

func incrementalOps(r *kmsg.IncrementalAlterConfigsRequestResource) []configOp {
	ops := make([]configOp, len(r.Configs))
	for i, c := range r.Configs {
		ops[i] = configOp{c.Name, c.Op, c.Value}
	}
	return ops
}

// checkConfigOps rejects changes that are malformed for any resource.
func checkConfigOps(ops []configOp) error {
	if len(ops) > maxConfigOps {
		return fmt.Errorf("%w: %d changes to one resource; the limit is %d", metadata.ErrPolicyViolation, len(ops), maxConfigOps)
	}
	seen := map[string]bool{}
	for _, change := range ops {
		switch {
		case seen[change.name]:
			return fmt.Errorf("%w: duplicate config %s", metadata.ErrInvalidRequest, change.name)
		case change.op < kmsg.IncrementalAlterConfigOpSet || change.op > kmsg.IncrementalAlterConfigOpSubtract:
			return fmt.Errorf("%w: %s: unknown config operation %d", metadata.ErrInvalidRequest, change.name, change.op)
		case change.value == nil && change.op != kmsg.IncrementalAlterConfigOpDelete:
			return fmt.Errorf("%w: %s has no value", metadata.ErrInvalidRequest, change.name)
		}
		seen[change.name] = true
	}
	return nil
}

// applyConfigOps returns the overrides that result from applying ops, which checkConfigOps must have accepted, to
// before. Both are sorted by name. table defines the configs of the resource's type.
func applyConfigOps(before []metadata.Config, ops []configOp, table []*metadata.ConfigDef) ([]metadata.Config, error) {
	after := slices.Clone(before)
	for _, change := range ops {
		i, found := slices.BinarySearchFunc(after, change.name, compareConfigName)
		if change.op == kmsg.IncrementalAlterConfigOpDelete {
			if found {
				after = slices.Delete(after, i, i+1)
			}
			continue
		}
		// The request's strings may alias its frame, which the records outlive.
		value := strings.Clone(*change.value)
		if change.op != kmsg.IncrementalAlterConfigOpSet {
			var old string
			if found {
				old = after[i].Value
			}
			var err error
			value, err = applyListOp(old, found, change, table)
			if err != nil {
				return nil, err
			}
		}
		if !found {
			after = slices.Insert(after, i, metadata.Config{Name: strings.Clone(change.name)})
		}
		after[i].Value = value
	}
	return after, nil
}

// applyListOp returns the value of a list config after an append or subtract. It starts from the override
// old if found is set, and otherwise from the config's default.
func applyListOp(old string, found bool, change configOp, table []*metadata.ConfigDef) (string, error) {
	i := slices.IndexFunc(table, func(d *metadata.ConfigDef) bool { return d.Name == change.name })
	if i < 0 || table[i].Type != metadata.ListConfig {
		return "", fmt.Errorf("%w: %s is not a list", metadata.ErrInvalidConfig, change.name)
	}
	if !found {
		old = table[i].Default
	}
	list := listValues(old)
	for _, v := range listValues(*change.value) {
		pos := slices.Index(list, v)
		switch {
		case change.op == kmsg.IncrementalAlterConfigOpAppend && pos < 0:
			list = append(list, v)
		case change.op == kmsg.IncrementalAlterConfigOpSubtract && pos >= 0:
			list = slices.Delete(list, pos, pos+1)
		}
	}
	value := strings.Join(list, ",")
	if change.op == kmsg.IncrementalAlterConfigOpAppend && len(value) > math.MaxInt16 { // no response could describe it
		return "", fmt.Errorf("%w: %s would be longer than %d bytes", metadata.ErrInvalidConfig, change.name, math.MaxInt16)
	}
	return value, nil
}

// listValues splits a comma-separated list, dropping empty elements.
func listValues(list string) []string {
	var values []string
	for v := range strings.SplitSeq(list, ",") {
		if v = strings.TrimSpace(v); v != "" {
			values = append(values, v)
		}
	}
	return values
}

// diffConfigs calls visit, in order of name, for each config that must be set or unset to turn before into after. Both
// must be sorted by name.
func diffConfigs(before, after []metadata.Config, visit func(c metadata.Config, unset bool)) {
	for len(before)+len(after) > 0 {
		switch {
		case len(after) == 0 || (len(before) > 0 && before[0].Name < after[0].Name): // only in before
			visit(metadata.Config{Name: before[0].Name}, true)
			before = before[1:]
		case len(before) == 0 || after[0].Name < before[0].Name: // only in after
			visit(after[0], false)
			after = after[1:]
		default:
			if before[0].Value != after[0].Value {
				visit(after[0], false)
			}
			before, after = before[1:], after[1:]
		}
	}
}

func compareConfigName(c metadata.Config, name string) int { return strings.Compare(c.Name, name) }
