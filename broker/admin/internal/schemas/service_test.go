package schemas

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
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
		for range maxParsing + 3 {
			go withParser(t.Context(), s, operation)
		}
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := withParser(ctx, s, operation); !errors.Is(err, context.DeadlineExceeded) || started.Load() != maxParsing {
			t.Errorf("got %v, with %d operations running", err, started.Load())
		}
		close(finish)
		synctest.Wait()
		if started.Load() != maxParsing+3 {
			t.Errorf("%d operations have run", started.Load())
		}
	})
}
