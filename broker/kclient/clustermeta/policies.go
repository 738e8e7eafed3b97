package clustermeta

import "strings"

// SplitPolicies divides cluster-wide settings into the topic policies and the others. A copy of a cluster gets the
// policies after its topics, some of which may predate them.
func SplitPolicies[M ~map[string]V, V any](settings M) (policies, others M) {
	policies, others = M{}, M{}
	for name, value := range settings { //pawl:unordered each by itself
		if strings.HasPrefix(name, "pawl.topic.policy.") {
			policies[name] = value
		} else {
			others[name] = value
		}
	}
	return policies, others
}
