package config

import (
	"fmt"
	"strings"
)

// checkAuthorizer rejects ACL settings that would not take effect.
func (l *loader) checkAuthorizer() error {
	const allowEveryone, superUsers = "allow.everyone.if.no.acl.found", "super.users"
	if l.value("authorizer.class.name") == "" {
		if s, set := l.values[allowEveryone]; set && strings.EqualFold(l.value(allowEveryone), "false") {
			return fmt.Errorf("%s: %w: %s: no ACLs are enforced without authorizer.class.name, so every client may do everything",
				s.source, ErrUnsupported, allowEveryone)
		}
		return nil
	}
	for user := range strings.SplitSeq(l.value(superUsers), ";") {
		user = strings.TrimSpace(user)
		lacksType := user != "" && !strings.Contains(user, ":")
		commaSeparated := strings.Contains(user, ",User:")
		if lacksType || commaSeparated {
			return fmt.Errorf("%s: %w: %s has %q, want principals separated by semicolons, such as User:admin;User:ops",
				l.values[superUsers].source, ErrUnsupported, superUsers, user)
		}
	}
	return nil
}
