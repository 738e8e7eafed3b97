package suites

import (
	"reflect"

	"github.com/twmb/franz-go/pkg/kmsg"

	d "github.com/pawlbroker/pawl/workloads/e2e/systemtest/conformance/differential"
)

// This suite checks that pawl rejects the APIs of disabled features as Kafka does.

func init() {
	rules := []d.Rule{{Name: "token-owner", Field: "CreateDelegationToken.ErrorCode", Kafka: "UNKNOWN_SERVER_ERROR",
		When: func(diff d.Difference) bool {
			return diff.Request.(*kmsg.CreateDelegationTokenRequest).OwnerPrincipalType == nil
		}}}
	register(d.Suite{Name: "disabled", Weight: 1, Run: sendDisabledRequests, Rules: rules})
}

// disabledAPIs are those of delegation tokens.
var disabledAPIs = []kmsg.Key{
	kmsg.CreateDelegationToken, kmsg.RenewDelegationToken, kmsg.ExpireDelegationToken, kmsg.DescribeDelegationToken,
}

// sendDisabledRequests sends 100 requests of random disabledAPIs.
func sendDisabledRequests(s *d.Sequence) {
	for range 100 {
		key := d.Pick(s, disabledAPIs...)
		req := key.Request()
		populateRequest(s, reflect.ValueOf(req).Elem(), 2)
		req.SetVersion(s.Version(key, 0))
		if s.Chance(30) {
			s.Mutate(req)
		}
		s.Send(req)
	}
}

// populateRequest populates a request: it sets every string, and gives every array one element, down to
// depth levels of nesting.
func populateRequest(s *d.Sequence, v reflect.Value, depth int) {
	switch v.Kind() {
	case reflect.String:
		v.SetString(s.Name("x"))
	case reflect.Slice:
		if depth > 0 {
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
			populateRequest(s, v.Index(0), depth-1)
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			if field.IsExported() {
				populateRequest(s, value, depth)
			}
		}
	}
}
