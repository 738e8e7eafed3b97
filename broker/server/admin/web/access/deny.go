package access

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Deny returns the error for a missing permission on a resource whose name the caller must not learn.
func (c Caller) Deny(op kmsg.ACLOperation, resource kmsg.ACLResourceType, format string, args ...any) error {
	return c.deny(op, resource, "", fmt.Sprintf(format, args...))
}
