package pawltest

import (
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"time"
)

// seedVariable is the environment variable that overrides every seed.
const seedVariable = "PAWLTEST_SEED"

// timeline holds what a test needs to explain and repeat a run of an in-memory cluster: the seed of its fault
// schedules, and a log of the injected faults and of the exits of the application's instances.
type timeline struct {
	seed  uint64
	start time.Time

	mu    sync.Mutex
	lines []string
}

// newTimeline takes the seed from the environment, or else from the option, or else at random.
func newTimeline(option *uint64) (*timeline, error) {
	l := &timeline{seed: uint64(rand.Uint32()), start: time.Now()}
	if option != nil {
		l.seed = *option
	}
	if text := os.Getenv(seedVariable); text != "" {
		var err error
		if l.seed, err = strconv.ParseUint(text, 10, 64); err != nil {
			return nil, fmt.Errorf("%s=%s: want a non-negative integer", seedVariable, text)
		}
	}
	return l, nil
}

func (l *timeline) add(format string, args ...any) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, fmt.Sprintf("%8.3fs  %s\n", time.Since(l.start).Seconds(), fmt.Sprintf(format, args...)))
}

// report describes the run, and how to repeat it.
func (l *timeline) report(t TB) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return fmt.Sprintf("seed %d\n%sTo repeat the fault schedule, run in this package: %s", l.seed, strings.Join(l.lines, ""), l.command(t))
}

// command returns the shell command that runs the test with the same seed and build tags.
func (l *timeline) command(t TB) string {
	command := fmt.Sprintf("%s=%d go test -count 1", seedVariable, l.seed)
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, setting := range info.Settings {
			if setting.Key == "-tags" {
				command += " -tags " + setting.Value
			}
		}
	}
	if named, ok := t.(interface{ Name() string }); ok {
		pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(named.Name()), "/", "$/^") + "$"
		command += " -run '" + strings.ReplaceAll(pattern, "'", `'\''`) + "'"
	}
	return command
}
