package backup

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/kclient/clustermeta"
)

// aclRecorder is a Cluster that notes the permissions of the ACLs that are created.
type aclRecorder []kmsg.ACLPermissionType

func (r *aclRecorder) Request(_ int32, req kmsg.Request) (kmsg.Response, error) {
	for _, creation := range req.(*kmsg.CreateACLsRequest).Creations {
		*r = append(*r, creation.PermissionType)
	}
	return req.ResponseKind(), nil
}

func TestDenialsAreRestoredFirst(t *testing.T) {
	var created aclRecorder
	c := newClient(&Env{Runtime: kclient.Immediate{}, Cluster: &created})
	acls := append(slices.Repeat([]ACL{{Permission: kmsg.ACLPermissionTypeAllow}}, clustermeta.ACLsPerRequest), ACL{Permission: kmsg.ACLPermissionTypeDeny})
	err := c.addACLs(acls)
	if at := slices.Index(created, kmsg.ACLPermissionTypeDeny); err != nil || at != 0 || len(created) != len(acls) {
		t.Errorf("the denial is at %d of %d: %v", at, len(created), err)
	}
}
