package impact

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

func TestAccessEffects(t *testing.T) {
	const topic, allow, deny = kmsg.ACLResourceTypeTopic, kmsg.ACLPermissionTypeAllow, kmsg.ACLPermissionTypeDeny
	read := func(permission kmsg.ACLPermissionType, user, host, prefix string) metadata.ACL {
		pattern := metadata.ResourcePattern{Resource: topic, Pattern: kmsg.ACLResourcePatternTypePrefixed, Name: prefix}
		return metadata.ACL{ResourcePattern: pattern, Principal: "User:" + user, Host: host, Operation: kmsg.ACLOperationRead, Permission: permission}
	}
	const class = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	closed := map[string]string{"authorizer.class.name": class, "super.users": "User:root"}
	open := map[string]string{"authorizer.class.name": class, "allow.everyone.if.no.acl.found": "true"}
	type acls = []metadata.ACL
	bob, everyone := read(allow, "bob", "*", "a"), read(allow, "*", "*", "b")
	const others = "WRITE, CREATE, DELETE, ALTER, DESCRIBE_CONFIGS, ALTER_CONFIGS"
	const all = "READ, WRITE, CREATE, DELETE, ALTER, DESCRIBE, DESCRIBE_CONFIGS, ALTER_CONFIGS"
	for name, c := range map[string]struct {
		AccessChange
		want string
	}{
		"grant":         {AccessChange{Settings: closed, After: acls{bob}}, "[User:bob gains READ, DESCRIBE on topic a1, topic a2]"},
		"redundant":     {AccessChange{Settings: closed, Before: acls{bob}, After: acls{bob, read(allow, "bob", "*", "a1"), read(deny, "root", "*", "a")}}, "[]"},
		"no authorizer": {AccessChange{After: acls{bob}}, "[]"},
		"denied host": {
			AccessChange{Settings: closed, Before: acls{everyone}, After: acls{everyone, read(deny, "bob", "10.0.0.0/8", "b")}},
			"[User:bob from 10.0.0.0/8 loses READ on topic b]",
		},
		"first ACL": {
			AccessChange{Settings: open, After: acls{read(allow, "bob", "*", "b")}},
			"[User:bob loses " + others + " on topic b every other principal loses " + all + " on topic b]",
		},
		"users": {
			AccessChange{Settings: closed, Before: acls{everyone}, After: acls{everyone}, AddedUsers: []string{"bob"}, RemovedUsers: []string{"root"}},
			"[User:bob gains READ, DESCRIBE on topic b User:root loses " + all + " on topic a1, topic a2, topic b]",
		},
	} {
		effects, err := c.Effects([]Resource{{topic, "a1"}, {topic, "a2"}, {topic, "b"}})
		if got := fmt.Sprint(effects); err != nil || got != c.want {
			t.Errorf("%s: got %s, %v\nwant %s", name, got, err, c.want)
		}
	}
}
