package consumer

import "testing"

func TestDifferentSubscriptionsHaveDifferentKeys(t *testing.T) {
	if subscriptionKey([]string{"b"}, "a") == subscriptionKey(nil, "a\x00b") {
		t.Error("a zero byte in a regular expression makes it equal to another subscription")
	}
}
