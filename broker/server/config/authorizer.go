package config

import (
	"fmt"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// deferAuthorizer lets a node in the first step of securing a running cluster restart without an authorizer, while the
// nodes that have taken the second step have one.
func (l *loader) deferAuthorizer() {
	const modeKey = "pawl.peer.security.mode"
	if strings.EqualFold(l.value(modeKey), "accept") && l.value(metadata.AuthorizerConfig) == "" && l.value("super.users") == "" {
		l.set(setting{metadata.AuthorizerConfig, "", l.values[modeKey].source})
	}
}

// checkAuthorizer rejects ACL settings that would not take effect.
func (l *loader) checkAuthorizer() error {
	const allowEveryone, superUsers = "allow.everyone.if.no.acl.found", "super.users"
	if l.value("authorizer.class.name") == "" {
		if s, set := l.values[allowEveryone]; set && strings.EqualFold(l.value(allowEveryone), "false") {
			return fmt.Errorf("%s: %w: %s: no ACLs are enforced without authorizer.class.name, so every client may do everything",
				s.source, ErrUnsupported, allowEveryone)
		}
		if _, declined := l.values[metadata.AuthorizerConfig]; !declined && l.value(superUsers) != "" {
			l.unsafeSettings = append(l.unsafeSettings, fmt.Sprintf("%s: %s restricts nothing without authorizer.class.name, so every client "+
				"may do everything; set that to org.apache.kafka.metadata.authorizer.StandardAuthorizer, or to an empty value to accept that",
				l.values[superUsers].source, superUsers))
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
