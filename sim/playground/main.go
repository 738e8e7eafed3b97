//go:build js && wasm

// Command playground runs the simulator in a browser's web worker. The page advances time and injects faults. The only
// argument is a plan, the text that describes a simulated run (package plan).
//
// The worker posts timeline updates as JSON, and the page replies to each with
// the next time limit and the faults to inject.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"syscall/js"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/internal/report"
	"github.com/pawlbroker/pawl/sim/internal/timeline"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// pageRequest is a message from the page: how far to run, and which faults to inject.
type pageRequest struct {
	Until  clock.Instant `json:"until"` // time may pass up to here
	Faults []struct {
		Kind string        `json:"kind"`
		On   int64         `json:"on"`  // the target node, from 1; random if 0
		For  time.Duration `json:"for"` // the fault's duration; random if 0
	} `json:"faults"`
}

// pageUpdate is a message to the page: the next part of the timeline. The last one also has the run's summary,
// plan and trace hash.
type pageUpdate struct {
	Timeline timeline.Increment `json:"timeline"`
	Story    []report.Chapter   `json:"story,omitempty"`
	Plan     string             `json:"plan,omitempty"`
	Hash     string             `json:"hash,omitempty"`
}

func main() {
	if err := play(strings.Join(os.Args[1:], " ")); err != nil {
		panic(err)
	}
}

// play runs a plan. Whenever the next event is past the page's time limit, it sends an update and blocks
// until the page replies.
func play(text string) error {
	p, err := plan.Read(strings.NewReader(text))
	if err != nil {
		return err
	}
	requests := make(chan pageRequest, 1)
	js.Global().Set("onmessage", js.FuncOf(func(_ js.Value, args []js.Value) any {
		var received pageRequest
		if err := json.Unmarshal([]byte(args[0].Get("data").String()), &received); err != nil {
			panic(err)
		}
		requests <- received
		return nil
	}))

	var streamer timeline.Streamer
	var request pageRequest // the latest one
	r, err := sim.Run(p, sim.Options{Timeline: &streamer.Timeline, Visit: func(next clock.Instant) (faults []plan.Fault) {
		if request.Until == 0 {
			request.Until = next - 1 // the first update covers the setup before the load
		}
		for next > request.Until {
			send(pageUpdate{Timeline: streamer.Next(request.Until)})
			request = <-requests
			for _, f := range request.Faults {
				kinds, err := swarm.ParseFaults(f.Kind)
				if err != nil {
					panic(err)
				}
				faults = append(faults, plan.Fault{Kind: kinds[0], On: f.On, For: f.For})
			}
		}
		return faults
	}})
	if err != nil {
		return err
	}
	send(pageUpdate{Timeline: streamer.Next(r.At), Story: report.Story(&streamer.Timeline), Plan: r.Plan.String(), Hash: fmt.Sprintf("%016x", r.Hash)})
	return nil
}

func send(update pageUpdate) {
	text, err := json.Marshal(update)
	if err != nil {
		panic(err)
	}
	js.Global().Call("postMessage", string(text))
}
