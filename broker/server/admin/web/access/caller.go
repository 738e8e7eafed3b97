package access

import (
	"fmt"
	"net/http"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// AuthMethod is how a caller authenticated.
type AuthMethod string

// The authentication methods.
const (
	Anonymous     AuthMethod = "none"
	ByHeader      AuthMethod = "header"
	BySession     AuthMethod = "session"
	ByCertificate AuthMethod = "certificate"
)

// Caller is the sender of one request.
type Caller struct {
	Principal string
	Method    AuthMethod
	Allowed   AllowFunc

	local   bool // the request comes directly from this machine
	guard   *Guard
	request *http.Request
}

// Owner identifies the client for limits on shared resources: its principal or, without login, its IP address.
func (c Caller) Owner() string {
	if c.Method == Anonymous {
		return c.Host()
	}
	return c.Principal
}

// Require returns an error that names the permission unless the caller may perform op on the resource.
func (c Caller) Require(op kmsg.ACLOperation, resource kmsg.ACLResourceType, name string) error {
	if !c.Allowed(op, resource, name) {
		return c.deny(op, resource, name, fmt.Sprintf("%s needs %s on %s %q", c.Principal, op, resource, name))
	}
	return nil
}

// RequireCluster is Require for the cluster resource.
func (c Caller) RequireCluster(op kmsg.ACLOperation) error {
	return c.Require(op, kmsg.ACLResourceTypeCluster, clusterName)
}

// RequireRecords returns an error if the caller may not see record contents at all. Remote anonymous
// callers may not, whatever the ACLs allow: an HTTP port is often opened more widely than Kafka's, for
// metrics.
func (c Caller) RequireRecords() error {
	if c.Method == Anonymous && !c.local {
		return c.deny(kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "",
			"without login, records are shown only on localhost: use an SSH tunnel, or enable authentication")
	}
	err := c.guard.authority.CheckRecords(c.Principal)
	if err != nil && statusOf(err) == http.StatusForbidden {
		return c.deny(kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "", err.Error())
	}
	return err
}
