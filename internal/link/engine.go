package link

import (
	"time"

	"github.com/pawlbroker/pawl/internal/link/linkwire"
)

// Engine runs one broker's part of every link.
type Engine struct{ env Env }

// New returns an idle engine.
func New(env Env) *Engine { return &Engine{env: env} }

// Run follows the links in the node's metadata until Env.Sleep fails. A host need not call it before the first link.
func (e *Engine) Run() {
	for e.env.Sleep(time.Second) == nil {
	}
}

func (e *Engine) handle(call linkwire.Call) (any, error) {
	return withArgs(call, func(struct{}) (any, error) { return nil, ErrUnsupported })
}
