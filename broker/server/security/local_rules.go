package security

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pawlbroker/pawl/broker/server/security/internal/kerberos"
)

// localRules turn a Kerberos principal into a user name. The first match applies.
type localRules []localRule

type localRule struct {
	realm string // set only for DEFAULT, which yields the first component of this realm's principals

	components   int            // of the principals to which the rule applies
	format       string         // with $0 for the realm, and $1 and $2 for the components
	filter       *regexp.Regexp // must match the formatted name, unless it is nil
	substitution mappingRule    // its pattern may be nil
	replacesAll  bool
}

var (
	// localRuleSyntax has the groups: components, format, filter in parentheses, substitution, pattern, replacement, g and case.
	localRuleSyntax = regexp.MustCompile(`^RULE:\[(\d):([^\]]*)\](\([^)]*\))?(s/([^/]*)/([^/]*)/(g?))?/?([LU]?)$`)
	formatReference = regexp.MustCompile(`\$\d*`)
)

func parseLocalRules(texts []string, defaultRealm string) (localRules, error) {
	rules := make(localRules, len(texts))
	for i, text := range texts {
		if text == "DEFAULT" {
			rules[i].realm = defaultRealm
		} else if err := rules[i].parse(text); err != nil {
			return nil, fmt.Errorf("rule %d: %w", i+1, err)
		}
	}
	return rules, nil
}

func (r *localRule) parse(text string) error {
	m := localRuleSyntax.FindStringSubmatch(text)
	if m == nil {
		return errors.New("want DEFAULT or RULE:[n:format](filter)s/pattern/replacement/[g][/L|/U]")
	}
	r.components, _ = strconv.Atoi(m[1])
	r.format, r.replacesAll, r.substitution.toCase = m[2], m[7] == "g", m[8]
	for _, reference := range formatReference.FindAllString(r.format, -1) {
		if n, err := strconv.Atoi(reference[1:]); err != nil || n > r.components {
			return fmt.Errorf("the format has %s, want $0 to $%d", reference, r.components)
		}
	}
	if m[3] != "" {
		var filter mappingRule
		if err := filter.compile(m[3], ""); err != nil {
			return err
		}
		r.filter = filter.anchored
	}
	if m[4] == "" {
		return nil
	}
	if err := r.substitution.compile(m[5], m[6]); r.replacesAll || !errors.Is(err, errReplacesTwice) {
		return err
	}
	return nil
}

// apply takes the realm, followed by the components.
func (r *localRule) apply(parts []string) (user string, matches bool) {
	if r.realm != "" {
		return parts[1], parts[0] == r.realm
	}
	if len(parts)-1 != r.components {
		return "", false
	}
	user = formatReference.ReplaceAllStringFunc(r.format, func(reference string) string {
		n, _ := strconv.Atoi(reference[1:]) // parse has checked it
		return parts[n]
	})
	if r.filter != nil && !r.filter.MatchString(user) {
		return "", false
	}
	s := r.substitution
	if r.replacesAll {
		user = s.pattern.ReplaceAllString(user, s.template)
	} else if s.pattern != nil {
		if at := s.pattern.FindStringSubmatchIndex(user); at != nil {
			user = user[:at[0]] + string(s.pattern.ExpandString(nil, s.template, user, at)) + user[at[1]:]
		}
	}
	return s.changeCase(user), true
}

func (rules localRules) principal(name kerberos.Principal) (string, error) {
	hasSeparator := func(s string) bool { return strings.ContainsAny(s, "/@") }
	parts := append([]string{name.Realm}, name.Components...)
	if n := len(name.Components); n < 1 || n > 2 || slices.ContainsFunc(parts, hasSeparator) {
		return "", fmt.Errorf("the principal %.200q is neither NAME@REALM nor SERVICE/HOST@REALM", name)
	}
	for _, r := range rules {
		user, matches := r.apply(parts)
		if matches && hasSeparator(user) {
			return "", fmt.Errorf("%s yields %.200q, but a user name cannot have / or @", localRulesKey, user)
		}
		if matches {
			return principalOf(user)
		}
	}
	return "", fmt.Errorf("no rule of %s matches %.200q", localRulesKey, name)
}
