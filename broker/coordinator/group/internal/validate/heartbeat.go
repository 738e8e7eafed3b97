package validate

import (
	"fmt"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// Member epochs that a heartbeat uses to leave the group.
const (
	LeaveEpoch       = -1
	StaticLeaveEpoch = -2 // a static member leaves temporarily, and keeps its assignment
)

// InvalidRequest returns an INVALID_REQUEST error.
func InvalidRequest(text string) error { return fmt.Errorf("%w: %s", metadata.ErrInvalidRequest, text) }

// Heartbeat holds the fields that the heartbeats of all three protocols validate alike. Nil means absent.
type Heartbeat struct {
	Group                  string
	Member, Instance, Rack *string
	Epoch                  int32
	RebalanceTimeoutMillis int32
}

// Check makes the checks that do not depend on the group's state. minEpoch is the protocol's lowest leave epoch.
func (h Heartbeat) Check(minEpoch int32) error {
	isBlank := func(s *string) bool { return s != nil && strings.TrimSpace(*s) == "" }
	switch {
	case isBlank(&h.Group):
		return InvalidRequest("the group id is empty")
	case isBlank(h.Instance):
		return InvalidRequest("the instance id is empty")
	case isBlank(h.Rack):
		return InvalidRequest("the rack is empty")
	case isBlank(h.Member):
		return InvalidRequest("the member id is empty")
	case h.Epoch < minEpoch:
		return InvalidRequest(fmt.Sprintf("member epoch %d is below %d", h.Epoch, minEpoch))
	case h.Epoch == StaticLeaveEpoch && h.Instance == nil:
		return InvalidRequest("InstanceId is required for a static member")
	case h.Epoch == 0 && h.RebalanceTimeoutMillis == -1:
		return InvalidRequest("RebalanceTimeoutMs is required when joining")
	}
	return nil
}
