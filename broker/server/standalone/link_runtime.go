package standalone

import (
	"fmt"
	"log/slog"
	"runtime/debug"
	"sync/atomic"

	"github.com/pawlbroker/pawl/broker/kclient"
)

// linkRuntime confines a panic to its link. A response of the source that caused one would otherwise stop each broker
// in turn, and leave none on which to pause the link.
type linkRuntime struct {
	kclient.Runtime
	log *slog.Logger
}

func (r linkRuntime) protect(task func()) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("panic: %v", cause)
			r.log.Error("a task of a cluster link has panicked", slog.Any("err", err), slog.String("stack", string(debug.Stack())))
		}
	}()
	task()
	return nil
}

// Parallel passes a worker's panic on to its caller.
func (r linkRuntime) Parallel(n int, worker func()) {
	var failure atomic.Pointer[error]
	r.Runtime.Parallel(n, func() {
		if err := r.protect(worker); err != nil {
			failure.Store(&err)
		}
	})
	if err := failure.Load(); err != nil {
		panic(*err)
	}
}
