// Package logmodel holds aliases of the types that the released API of sim/check mentions
// under this path. make apidiff follows them to package cleanup; nothing imports them.
package logmodel

import "github.com/pawlbroker/pawl/sim/internal/checker/cleanup"

// The types of Checker.Model, Host.Clock and Host.Replicated in sim/check.
type (
	Log   = cleanup.Log
	Clock = cleanup.Clock
	Batch = cleanup.Batch
)
