package schemas

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pawlbroker/pawl/broker/server/admin/web/access"
)

func TestConcurrentParsingIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, finish := For(nil), make(chan struct{})
		var started atomic.Int32
		operation := func() (int32, error) {
			n := started.Add(1)
			<-finish
			return n, nil
		}
		as := func(user int) *View { return &View{service: s, caller: access.Caller{Principal: fmt.Sprint(user)}} }
		for user := range maxParsing + 3 {
			go withParser(t.Context(), as(user), operation)
		}
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := withParser(ctx, as(-1), operation); !strings.Contains(fmt.Sprint(err), "too many") || started.Load() != maxParsing {
			t.Errorf("got %v, with %d operations running", err, started.Load())
		}
		close(finish)
		synctest.Wait()
		if started.Load() != maxParsing+3 {
			t.Errorf("%d operations have run", started.Load())
		}
	})
}
