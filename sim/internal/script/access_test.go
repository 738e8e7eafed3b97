package script

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/internal/checker/access"
)

func TestSampleNamesFindAWritableTopic(t *testing.T) {
	const literal, prefixed = kmsg.ACLResourcePatternTypeLiteral, kmsg.ACLResourcePatternTypePrefixed
	onAsterisk := func(permission kmsg.ACLPermissionType, pattern kmsg.ACLResourcePatternType) *metadata.ACL {
		return &metadata.ACL{
			ResourcePattern: metadata.ResourcePattern{Resource: kmsg.ACLResourceTypeTopic, Pattern: pattern, Name: "*"},
			Principal:       "User:*", Host: "*", Operation: kmsg.ACLOperationWrite, Permission: permission,
		}
	}
	client := wire.RequestContext{Principal: "User:" + user, ClientHost: "client"}
	for _, c := range []struct {
		allow, deny kmsg.ACLResourcePatternType
		want        bool
	}{
		{literal, prefixed, true}, // only a literal asterisk is the wildcard
		{literal, literal, false},
		{prefixed, prefixed, false},
		{prefixed, literal, false},
	} {
		acls := []*metadata.ACL{onAsterisk(kmsg.ACLPermissionTypeAllow, c.allow), onAsterisk(kmsg.ACLPermissionTypeDeny, c.deny)}
		got := slices.ContainsFunc(sampleNames(acls), func(name string) bool {
			return access.Allows(slices.Values(acls), false, client, kmsg.ACLOperationWrite, kmsg.ACLResourceTypeTopic, name)
		})
		if got != c.want {
			t.Errorf("ALLOW %v, DENY %v: got %t", c.allow, c.deny, got)
		}
	}
}
