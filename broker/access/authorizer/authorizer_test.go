package authorizer

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

var alice = wire.RequestContext{Principal: "User:alice", ClientHost: "192.0.2.1"}

// scan decides for alice by looking at every ACL.
func scan(acls []metadata.ACL, allowIfNoACL bool, op kmsg.ACLOperation, name string) bool {
	impliedBy := map[string][]string{"DESCRIBE": {"READ", "WRITE", "DELETE", "ALTER"}, "DESCRIBE_CONFIGS": {"ALTER_CONFIGS"}}
	onTopic := Filter{ResourceType: Topic, ResourceName: &name, ResourcePatternType: kmsg.ACLResourcePatternTypeMatch,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny}
	allowed := false
	for _, a := range acls {
		if !onTopic.Matches(&a) {
			continue
		}
		allowIfNoACL = false
		switch named := a.Operation == op || a.Operation == kmsg.ACLOperationAll; {
		case a.Principal == "User:bob" || a.Host == "192.0.2.2":
		case a.Permission == kmsg.ACLPermissionTypeAllow:
			allowed = allowed || named || slices.Contains(impliedBy[op.String()], a.Operation.String())
		case named:
			return false
		}
	}
	return allowed || allowIfNoACL
}

func TestDecisionsMatchAScan(t *testing.T) {
	names := []string{"*", "a", "aa", "ab", "aba", "abb", "b"}
	rapid.Check(t, func(t *rapid.T) {
		number := func(lo, hi int) int { return rapid.IntRange(lo, hi).Draw(t, "") }
		oneOf := func(values ...string) string { return values[number(0, len(values)-1)] }
		cache := Cache{Authorizer: Authorizer{enabled: true, allowIfNoACL: number(0, 1) == 1}}
		var image metadata.Image
		var acls []metadata.ACL
		for range 12 {
			change := &metadata.ACLChange{ACL: metadata.ACL{
				ResourcePattern: metadata.ResourcePattern{Resource: kmsg.ACLResourceType(number(2, 3)), Pattern: kmsg.ACLResourcePatternType(number(3, 4)), Name: oneOf(names...)},
				Principal:       oneOf("User:alice", "User:*", "User:bob"), Host: oneOf("*", "192.0.2.1", "192.0.2.2"),
				Operation: kmsg.ACLOperation(number(2, 11)), Permission: kmsg.ACLPermissionType(number(2, 3)),
			}}
			if len(acls) > 0 && number(0, 3) == 3 {
				change.ACL, change.Remove = acls[0], true
				acls = slices.DeleteFunc(acls, func(a metadata.ACL) bool { return a == change.ACL })
			} else {
				acls = append(acls, change.ACL)
			}
			var err error
			if image, _, err = metadata.Apply(image, 1, []metadata.Record{change}); err != nil {
				t.Fatal(err)
			}
			access, writesAny := cache.AccessFor(image.ACLs(), alice), false
			for _, name := range append(names, "z", "*z", "az", "aaz", "abz", "abaz", "abbz", "bz") {
				for op := kmsg.ACLOperationRead; op <= kmsg.ACLOperationAlterConfigs; op++ {
					want := scan(acls, cache.allowIfNoACL, op, name)
					if access.Allows(op, Topic, name) != want {
						t.Fatalf("%s on %s with %v: want %t", op, name, acls, want)
					}
					writesAny = writesAny || want && op == kmsg.ACLOperationWrite
				}
			}
			if access.CanWriteAnyTopic() != writesAny {
				t.Fatalf("WritesAnyTopic with %v: want %t", acls, writesAny)
			}
		}
	})
}

func TestHosts(t *testing.T) {
	for _, c := range []struct {
		pattern, client string
		valid, matches  bool
	}{
		{"*", "", true, true},
		{"0:0:0:0:0:0:0:1", "::1", true, true},
		{"192.0.2.1", "::ffff:192.0.2.1", true, true},
		{"192.0.2.0/25", "192.0.2.127", true, true},
		{"192.0.2.0/25", "192.0.2.128", true, false},
		{"2001:db8::/32", "2001:db8::1%eth0", true, true},
		{"example.com", "", true, false},
		{"192.0.2.0/33", "192.0.2.0", false, false},
		{"::ffff:192.0.2.0/120", "192.0.2.0", false, false},
	} {
		if validHost(c.pattern) != c.valid || parseHost(c.client).matches(c.pattern) != c.matches {
			t.Errorf("want %+v", c)
		}
	}
}

func TestCacheIsBounded(t *testing.T) {
	cache := Cache{Authorizer: Authorizer{enabled: true}}
	long := strings.Repeat("x", 1<<15)
	for i := range 2 * maxCacheBytes / len(long) {
		access := cache.AccessFor(metadata.ACLSet{}, alice)
		if access.Allows(kmsg.ACLOperationRead, Group, fmt.Sprint(i, long)) || len(access.cached.decisions[Group]) > maxCacheBytes/len(long) {
			t.Fatalf("name %d is allowed, or the cache has too many: %d", i, len(access.cached.decisions[Group]))
		}
	}
}
