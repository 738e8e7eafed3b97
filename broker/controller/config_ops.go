package controller

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// configOp is one requested change of a setting.
type configOp struct {
	name  string
	op    kmsg.IncrementalAlterConfigOp
	value *string
}

// maxConfigOps is more than any resource has settings.
const maxConfigOps = 1000

func incrementalOps(r *kmsg.IncrementalAlterConfigsRequestResource) []configOp {
	ops := make([]configOp, len(r.Configs))
	for i, c := range r.Configs {
		ops[i] = configOp{c.Name, c.Op, c.Value}
	}
	return ops
}

// checkOps rejects changes that are malformed for any resource.
func checkOps(ops []configOp) error {
	if len(ops) > maxConfigOps {
		return fmt.Errorf("%w: %d changes to one resource; the limit is %d", metadata.ErrPolicyViolation, len(ops), maxConfigOps)
	}
	seen := map[string]bool{}
	for _, o := range ops {
		switch {
		case seen[o.name]:
			return fmt.Errorf("%w: duplicate config %s", metadata.ErrInvalidRequest, o.name)
		case o.op < kmsg.IncrementalAlterConfigOpSet || o.op > kmsg.IncrementalAlterConfigOpSubtract:
			return fmt.Errorf("%w: %s: unknown config operation %d", metadata.ErrInvalidRequest, o.name, o.op)
		case o.value == nil && o.op != kmsg.IncrementalAlterConfigOpDelete:
			return fmt.Errorf("%w: %s has no value", metadata.ErrInvalidRequest, o.name)
		}
		seen[o.name] = true
	}
	return nil
}

// changed returns a configuration, in order of names, with changes made to it.
func changed(was []metadata.Config, ops []configOp, all bool, table []*metadata.ConfigDef) ([]metadata.Config, error) {
	var is []metadata.Config
	if !all {
		is = slices.Clone(was)
	}
	for _, o := range ops {
		i, found := slices.BinarySearchFunc(is, o.name, byName)
		if o.op == kmsg.IncrementalAlterConfigOpDelete {
			if found {
				is = slices.Delete(is, i, i+1)
			}
			continue
		}
		// The request's strings may be parts of its frame, and records outlive it.
		value := strings.Clone(*o.value)
		if o.op != kmsg.IncrementalAlterConfigOpSet {
			var old string
			if found {
				old = is[i].Value
			}
			var err error
			if value, err = changedList(old, found, o, table); err != nil {
				return nil, err
			}
		}
		if !found {
			is = slices.Insert(is, i, metadata.Config{Name: strings.Clone(o.name)})
		}
		is[i].Value = value
	}
	return is, nil
}

// changedList returns a list with values added or taken away.
func changedList(old string, found bool, o configOp, table []*metadata.ConfigDef) (string, error) {
	i := slices.IndexFunc(table, func(d *metadata.ConfigDef) bool { return d.Name == o.name })
	if i < 0 || table[i].Type != metadata.ListConfig {
		return "", fmt.Errorf("%w: %s is not a list", metadata.ErrInvalidConfig, o.name)
	}
	if !found {
		old = table[i].Default
	}
	list := parts(old)
	for _, v := range parts(*o.value) {
		at := slices.Index(list, v)
		switch {
		case o.op == kmsg.IncrementalAlterConfigOpAppend && at < 0:
			list = append(list, v)
		case o.op == kmsg.IncrementalAlterConfigOpSubtract && at >= 0:
			list = slices.Delete(list, at, at+1)
		}
	}
	return strings.Join(list, ","), nil
}

// parts is the values of a list; none if it is empty.
func parts(list string) []string {
	var values []string
	for v := range strings.SplitSeq(list, ",") {
		if v = strings.TrimSpace(v); v != "" {
			values = append(values, v)
		}
	}
	return values
}

// diff tells f what has to be set and unset so that was becomes is, by name.
func diff(was, is []metadata.Config, f func(c metadata.Config, unset bool)) {
	for len(was)+len(is) > 0 {
		switch {
		case len(is) == 0 || len(was) > 0 && was[0].Name < is[0].Name:
			f(metadata.Config{Name: was[0].Name}, true)
			was = was[1:]
		case len(was) == 0 || is[0].Name < was[0].Name:
			f(is[0], false)
			is = is[1:]
		default:
			if was[0].Value != is[0].Value {
				f(is[0], false)
			}
			was, is = was[1:], is[1:]
		}
	}
}

func byName(c metadata.Config, name string) int { return strings.Compare(c.Name, name) }
