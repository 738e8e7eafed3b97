package access

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewSlots("calls", 3, 2)
		for _, step := range [][2]string{{"a", "<nil>"}, {"a", "<nil>"}, {"a", "2 for one client"}, {"b", "<nil>"}, {"c", "3 on this node"}} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			release, err := s.Acquire(ctx, step[0])
			cancel()
			if !strings.Contains(fmt.Sprint(err), step[1]) {
				t.Fatalf("%s: got %v, want %s", step[0], err, step[1])
			}
			if err == nil {
				time.AfterFunc(time.Minute, release)
			}
		}
		if l := s.limits(""); l[0].Used != 3 || l[1].Name != "calls of a" || l[1].Used != 2 {
			t.Errorf("limits %+v", l)
		}
		time.Sleep(2 * time.Minute)
		if l := s.limits(""); l[0].Used != 0 || len(s.shares)+len(s.all) > 0 {
			t.Errorf("%d owners and %d slots are left", len(s.shares), len(s.all))
		}
	})
}
