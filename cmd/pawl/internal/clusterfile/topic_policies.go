package clusterfile

import (
	"maps"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// planPolicies adds the step that relaxes topic policies, which must precede the changes of topics. It returns the step
// that tightens them, which must follow.
func (p *plan) planPolicies(have, want settings) (tighten step) {
	relaxed := settings{}
	for name, old := range have {
		from, _ := strconv.Atoi(old.value)
		to, _ := strconv.Atoi(want[name].value)
		switch isMaximum := strings.Contains(name, ".max."); {
		case !has(want, name):
		case isMaximum == (to > from):
			relaxed[name] = want[name]
		default:
			relaxed[name] = old
		}
	}
	relax, between := p.settingsStep(kmsg.ConfigResourceTypeBroker, "", "cluster", have, relaxed)
	p.add(relax)
	if p.relaxesPolicies = len(relax.changes) > 0; p.relaxesPolicies {
		p.warnings = append(p.warnings, "the file relaxes a topic policy, so the policies are checked only as the changes are applied")
	}
	final := maps.Clone(between)
	maps.Copy(final, want)
	tighten, _ = p.settingsStep(kmsg.ConfigResourceTypeBroker, "", "cluster", between, final)
	return tighten
}
