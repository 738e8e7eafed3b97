package chart

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestStepEndsBeforeItsJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start, s := time.Now(), step{release: release{JobSeconds: 180}}
		err := s.run(t.Context(), func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		})
		if took := time.Since(start); took != 150*time.Second || !strings.Contains(err.Error(), "did not finish within 2m30s") {
			t.Errorf("got %v after %v", err, took)
		}
	})
}
