package metadata

import (
	"slices"
	"testing"
)

func TestSharePurgatorySettingIsDescribedAsInKafka(t *testing.T) {
	if !slices.ContainsFunc(BrokerConfig{}.Describe(), func(v ConfigValue) bool {
		return v.Def.Name == "share.fetch.purgatory.purge.interval.requests" && v.Value == "1000" && v.Def.ReadOnly
	}) {
		t.Error("it is not listed as read-only with the value 1000")
	}
}
