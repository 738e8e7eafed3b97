package link

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
)

func TestUnknownOptionIsRejected(t *testing.T) {
	_, err := New(Env{}).handle(linkwire.Call{Op: linkwire.OpCheck, Body: []byte(`{"Spec":{"prefix":"a"}}`)})
	if !errors.Is(err, kerr.InvalidRequest) {
		t.Errorf("got %v", err)
	}
}

func TestRunnerIsReplacedSomeTimeAfterAPanic(t *testing.T) {
	e := New(Env{Runtime: kclient.Immediate{}, Go: func(task func()) { task() }, Protect: func(func()) error { return errors.New("panic") }})
	r := &runner{session: session{env: e.env}}
	if r.spawn(nil); r.sleep(0) || r.dueForRestart() {
		t.Error("the other tasks continue, or the runner restarts at once")
	}
	if r.failedAt = r.failedAt.Add(-time.Minute); !r.dueForRestart() {
		t.Error("the runner does not restart")
	}
}
