package metadata

import "testing"

func TestRackAwareTagsAreDistinctAndNotEmpty(t *testing.T) {
	group, _ := findConfig(groupConfigs, "streams.rack.aware.assignment.tags")
	broker, _ := findConfig(brokerConfigs, "group."+group.Name)
	for value, ok := range map[string]bool{"": true, " ": true, "zone": true, "zone, rack": true, ",": false, "zone,": false, "a, ,b": false, "a,a": false} {
		for _, d := range []*ConfigDef{group, broker} {
			if err := d.Validate(value); (err == nil) != ok {
				t.Errorf("%s=%q: %v", d.Name, value, err)
			}
		}
	}
}
