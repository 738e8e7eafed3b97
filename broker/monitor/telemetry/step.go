package telemetry

import "time"

// SlowStep is the duration above which a step of the event loop counts as a stall.
const SlowStep = 100 * time.Millisecond

// Step describes one step of the event loop.
type Step struct {
	Kind      string        `json:"kind"`    // an API, or work of the node's own such as "checkpoint"
	Subject   string        `json:"subject"` // the client, node or log that it was for, or empty
	EndMillis int64         `json:"endMs"`
	Duration  time.Duration `json:"durationNs"`
	CPU       time.Duration `json:"cpuNs"` // of the loop's thread; 0 unless the steps are being traced
}
