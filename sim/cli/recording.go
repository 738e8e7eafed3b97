package cli

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/monitor/recording"
)

// recordingFiles returns the recording files that the --bundle argument names: one file or a
// directory written by `pawl serve --record`. It returns none if the bundle is something else,
// such as a plan.
func recordingFiles(bundle string) ([]string, error) {
	if bundle == "" {
		return nil, nil
	}
	info, err := os.Stat(bundle)
	switch {
	case err != nil:
		return nil, fmt.Errorf("--bundle: %w", err)
	case !info.IsDir() && filepath.Ext(bundle) == recording.Suffix:
		return []string{bundle}, nil
	case !info.IsDir():
		return nil, nil
	}
	names, err := filepath.Glob(filepath.Join(bundle, "*"+recording.Suffix)) // sorted: by node, then by time
	if err == nil && len(names) == 0 {
		err = fmt.Errorf("--bundle %s: no *%s file found", bundle, recording.Suffix)
	}
	return names, err
}

// replay feeds the events of each recording to a new node, and prints whether its decisions
// match the recorded ones.
func (t *traceFlags) replay(names []string, stdout io.Writer) error {
	if err := t.checkTracing(); err != nil {
		return err
	}
	trace := bufio.NewWriterSize(stdout, 1<<16)
	if t.file != "" && t.file != "-" {
		f, err := os.Create(t.file)
		if err != nil {
			return err
		}
		defer f.Close()
		trace.Reset(f)
	}
	var result error
	var nodes []string
	for _, name := range names {
		outcome, err := t.replayOne(name, trace)
		if err := trace.Flush(); err != nil {
			return err
		}
		nodes = append(nodes, fmt.Sprintf("n%d", outcome.Config.ID))
		// The outcome describes the part that matched, even after an error. Its Now is the time at
		// which the recorded node was created, and its Last that of the last event.
		fmt.Fprintf(stdout, "%s: node %d, %v: replay matches %d events, %d decisions and %d state checksums, the last %08x\n",
			name, outcome.Config.ID, time.Duration(outcome.Last-outcome.Now), outcome.Events, outcome.Decisions, outcome.States, outcome.State)
		if code := recording.BuildID(); outcome.Code != code && outcome.Code != "" {
			fmt.Fprintf(stdout, "  recorded by a different build, so the replay may diverge: %s; this is %s\n", outcome.Code, code)
		}
		if err != nil {
			fmt.Fprintf(stdout, "  replay stopped: %v\n", err)
			if errors.Is(err, recording.ErrDiffers) { // BuildID cannot tell builds apart that lack version control information
				fmt.Fprintln(stdout, "  only pawlsim of the recorded node's own build can replay it")
			}
			result = errRunFailed
			continue
		}
		fmt.Fprintf(stdout, "  recording ends: %s\n", outcome.End)
	}
	return cmp.Or(result, t.checkRecordedSources(slices.Compact(nodes)))
}

// replayOne replays one recording, and writes its events to trace if tracing is on.
func (t *traceFlags) replayOne(name string, trace io.Writer) (recording.Outcome, error) {
	f, err := os.Open(name)
	if err != nil {
		return recording.Outcome{}, err
	}
	defer f.Close()
	// printEvent prints one line of the trace, unless --only excludes the node.
	var printEvent func(recording.Head, clock.Instant, string)
	if t.file != "" {
		printEvent = func(h recording.Head, at clock.Instant, text string) {
			if node := fmt.Sprintf("n%d", h.Config.ID); len(t.only) == 0 || slices.Contains(t.only, node) {
				fmt.Fprintf(trace, "%4d.%09d %-8s %s\n", at/1e9, at%1e9, node, text)
			}
		}
	}
	return recording.Replay(bufio.NewReader(f), printEvent)
}
