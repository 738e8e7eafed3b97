package clusterfile

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata/impact"
	"github.com/pawlbroker/pawl/internal/advice"
)

// The actions of a change.
const (
	add    = "add"
	alter  = "change"
	remove = "remove"
)

// change is one line of a plan.
type change struct {
	Action   string `json:"action"`
	Resource string `json:"resource"`
	Detail   string `json:"detail,omitempty"`
	// DeletesRecords is the reason why records may be deleted, or "".
	DeletesRecords string `json:"deletes_records,omitempty"`
	line           int    // 0 for an extra
}

func (c change) String() string {
	text := c.Resource
	if c.Detail != "" {
		text += ": " + c.Detail
	}
	if c.DeletesRecords != "" {
		text += ": DELETES RECORDS: " + c.DeletesRecords
	}
	return text
}

// step makes its changes in one request.
type step struct {
	changes    []change
	permission string
	run        func(validateOnly bool) error
}

// policy holds the flags that affect a plan.
type policy struct {
	prune, resetPasswords bool
	principal             string // the caller's, or "" if unknown
}

type plan struct {
	policy
	cluster *cluster
	want    spec
	have    *snapshot

	trash           impact.Trash // the period that applies while the steps run
	relaxesPolicies bool         // so brokers validate the steps against outdated topic policies

	steps    []step
	effects  []impact.Effect // what the steps make unreadable, less durable or irreversible
	access   []impact.AccessEffect
	extras   []change // those that are kept
	problems []error  // a plan that has any must not be applied
	warnings []string
}

func (c *cluster) plan(want spec, policy policy) (*plan, error) {
	have, err := c.read(want, policy.prune)
	if err != nil {
		return nil, err
	}
	p := &plan{policy: policy, cluster: c, want: want, have: have, warnings: have.warnings}
	shortenTrash := p.planTrash()
	p.planSettingsAndTopics()
	for _, name := range keys(want.groups, have.groups) {
		s, _ := p.settingsStep(kmsg.ConfigResourceTypeGroupConfig, name, "group "+name, have.groups[name], want.groups[name])
		p.add(s)
	}
	for _, e := range keys(want.quotas, have.quotas) {
		p.planQuota(e)
	}
	p.planTopicDeletions()
	p.add(shortenTrash)
	// Users and ACLs come last, since they may take away what the other steps need.
	for _, name := range keys(want.users, have.users) {
		if "User:"+name != p.principal {
			p.planUser(name)
		}
	}
	p.planACLs()
	if name, ok := strings.CutPrefix(p.principal, "User:"); ok {
		p.planUser(name)
	}
	return p, nil
}

func (p *plan) add(steps ...step) {
	for _, s := range steps {
		if len(s.changes) > 0 {
			p.steps = append(p.steps, s)
		}
	}
}

func (p *plan) addEffects(effects []impact.Effect) {
	p.effects = append(p.effects, effects...)
}

func (p *plan) reject(line int, format string, args ...any) {
	if line > 0 {
		format = fmt.Sprintf("line %d: %s", line, format)
	}
	p.problems = append(p.problems, advice.Errorf(format, args...))
}

// prunes reports whether an extra is to be removed, and otherwise lists it as kept.
func (p *plan) prunes(extra change) bool {
	if !p.prune {
		p.extras = append(p.extras, extra)
	}
	return p.prune
}

func (p *plan) changes() []change {
	changes := []change{}
	for _, s := range p.steps {
		changes = append(changes, s.changes...)
	}
	return changes
}

// compare returns the changes to a resource's settings, their names, and the resulting settings.
func (p *plan) compare(resource string, have, want settings) (changes []change, names []string, after settings) {
	after = settings{}
	maps.Copy(after, have)
	for _, name := range keys(have, want) {
		from, to := have[name].value, want[name].value
		c := change{Resource: resource, line: want[name].line}
		switch kind := p.have.types[name]; {
		case !has(want, name):
			if c.Action, c.Detail = remove, name+"="+from; have[name].linked || !p.prunes(c) {
				continue
			}
			delete(after, name)
		case !has(have, name):
			c.Action, c.Detail, after[name] = add, name+"="+to, want[name]
		case canonical(kind, from) != canonical(kind, to):
			c.Action, c.Detail, after[name] = alter, name+" "+from+" -> "+to, want[name]
		default:
			continue
		}
		changes, names = append(changes, c), append(names, name)
	}
	return changes, names, after
}

func (p *plan) settingsStep(kind kmsg.ConfigResourceType, name, resource string, have, want settings) (step, settings) {
	changes, names, after := p.compare(resource, have, want)
	var configs []kmsg.IncrementalAlterConfigsRequestResourceConfig
	for _, name := range names {
		c := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Op: kmsg.IncrementalAlterConfigOpDelete}
		if has(after, name) {
			c.Op, c.Value = kmsg.IncrementalAlterConfigOpSet, new(after[name].value)
		}
		configs = append(configs, c)
	}
	run := func(validateOnly bool) error { return p.cluster.AlterConfigs(kind, name, configs, validateOnly) }
	return step{changes, "AlterConfigs on " + resource, run}, after
}

func (p *plan) planQuota(e entity) {
	changes, names, after := p.compare("quota "+e.String(), p.have.quotas[e], p.want.quotas[e])
	var entry kmsg.AlterClientQuotasRequestEntry
	for i, name := range e {
		if name == defaultEntity {
			entry.Entity = append(entry.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: entityTypes[i]})
		} else if name != "" {
			if needsEscape(name) {
				name = name[1:]
			}
			entry.Entity = append(entry.Entity, kmsg.AlterClientQuotasRequestEntryEntity{Type: entityTypes[i], Name: &name})
		}
	}
	for _, name := range names {
		rate, _ := strconv.ParseFloat(after[name].value, 64) // 0 if it is removed
		entry.Ops = append(entry.Ops, kmsg.AlterClientQuotasRequestEntryOp{Key: name, Value: rate, Remove: !has(after, name)})
	}
	p.add(step{changes, "AlterConfigs on the cluster", func(validateOnly bool) error { return p.cluster.AlterQuota(entry, validateOnly) }})
}

// addAccessStep adds changes to users or ACLs. Brokers cannot validate those, so only the permission is checked.
func (p *plan) addAccessStep(run func() error, changes ...change) {
	p.add(step{changes, "Alter on the cluster", func(validateOnly bool) error {
		if !validateOnly {
			return run()
		}
		if !allows(p.have.operations, kmsg.ACLOperationAlter) {
			return kerr.ClusterAuthorizationFailed
		}
		return nil
	}})
}

// partialFailure is the error of a step whose changes fail independently.
type partialFailure struct {
	err     error
	culprit change
	applied int
}

func (f *partialFailure) Error() string { return f.err.Error() }
func (f *partialFailure) Unwrap() error { return f.err }

// firstFailure returns a partialFailure unless the result of every change is nil.
func firstFailure(changes []change, results []error) error {
	first := slices.IndexFunc(results, func(err error) bool { return err != nil })
	if first < 0 {
		return nil
	}
	failure := &partialFailure{err: results[first], culprit: changes[first]}
	for _, err := range results {
		if err == nil {
			failure.applied++
		}
	}
	return failure
}

// run validates or applies the steps until one fails, and returns the number of changes that have succeeded.
func (p *plan) run(validateOnly bool, progress func(string)) (done int, err error) {
	defer progress("")
	for i, s := range p.steps {
		progress(fmt.Sprintf("step %d of %d", i+1, len(p.steps)))
		err := s.run(validateOnly)
		mayComplyLater := validateOnly && p.relaxesPolicies && errors.Is(err, kerr.PolicyViolation)
		if err != nil && !mayComplyLater {
			if partial, ok := errors.AsType[*partialFailure](err); ok {
				done, s.changes = done+partial.applied, []change{partial.culprit}
			}
			return done, fmt.Errorf("%s: %w", s.blame(err), needs(s.permission, err))
		}
		done += len(s.changes)
	}
	return done, nil
}

// blame names the step's resource, and the line of the setting that the broker's error mentions.
func (s step) blame(err error) string {
	culprit := s.changes[0]
	for _, c := range s.changes {
		if end := strings.IndexAny(c.Detail, "= "); end > 0 && strings.Contains(err.Error(), c.Detail[:end]) {
			culprit = c
		}
	}
	if culprit.line == 0 {
		return culprit.Resource
	}
	return fmt.Sprintf("line %d: %s", culprit.line, culprit.Resource)
}
