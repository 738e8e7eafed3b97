package predict

import (
	"fmt"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// This file has the results that a Predictor reports, and formats their numbers. The predictor measures the node once
// per window (Config.Window), which is also its unit of time. In each window, the detector of each kind of failure
// computes a score. The detector's Trigger fires a warning after enough bad scores, and resolves it after enough good
// ones.

// Kind is a kind of predicted failure.
type Kind uint8

// The kinds, and the units of their scores.
const (
	DiskFull      Kind = iota // windows until the disk reserve is reached
	RetentionLoss             // windows until retention deletes unread records
	SlowDisk                  // percent of the expected commit latency
	SlowLink                  // percent of the expected round-trip time
	IOErrors                  // hundredths of an incident more than usual
	Restarts                  // likewise

	Kinds
)

var kindNames = [Kinds]string{"disk-filling", "retention-loss", "disk-degrading", "link-degrading", "io-errors-rising", "restarts-rising"}

// String returns the name of the kind's alert.
func (k Kind) String() string { return kindNames[k] }

// MarshalText implements encoding.TextMarshaler.
func (k Kind) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (k *Kind) UnmarshalText(text []byte) error {
	i := slices.Index(kindNames[:], string(text))
	if i < 0 {
		return fmt.Errorf("unknown kind of prediction %q", text)
	}
	*k = Kind(i)
	return nil
}

// Forecast is the finding of one detector.
type Forecast struct {
	Kind  Kind            `json:"kind"`
	Node  metadata.NodeID `json:"node"`
	Group string          `json:"group,omitempty"`
	Topic string          `json:"topic,omitempty"`
	// LogDir is the path of the data directory, if the node has several.
	LogDir string `json:"log_dir,omitempty"`
	Firing bool   `json:"firing"`
	// ETAMillis is the time until the failure, or -1 if none is forecast.
	ETAMillis int64 `json:"eta_ms"`
	// Headline replaces the description of the alert once the failure has happened or the signs
	// of it are gone.
	Headline string     `json:"headline,omitempty"`
	Cause    string     `json:"cause"`
	NextStep string     `json:"next_step"`
	Evidence []Evidence `json:"evidence"`
}

// Evidence is one measurement behind a forecast.
type Evidence struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// markRecovered rewords a warning whose cause has gone but whose trigger has not resolved yet.
func (f *Forecast) markRecovered(headline, cause string) {
	f.Headline = headline
	f.Cause = cause
	f.NextStep = "none; the warning ends unless the problem returns"
}

func etaMillis(windows int64, window time.Duration) int64 {
	if windows == Never {
		return -1
	}
	return windows * window.Milliseconds()
}

// formatWindows formats a number of windows as a duration, rounded up to whole seconds.
func formatWindows(windows int64, window time.Duration) string {
	seconds := (windows*window.Milliseconds() + 999) / 1000
	switch {
	case seconds < 120:
		return fmt.Sprintf("%d s", seconds)
	case seconds < 120*60:
		return fmt.Sprintf("%d min", seconds/60)
	case seconds < 48*3600:
		return formatHundredths(seconds/36) + " h" // 36 s is a hundredth of an hour
	default:
		return fmt.Sprintf("%d days", seconds/(24*3600))
	}
}

// formatHundredths prints n/100 with one decimal.
func formatHundredths(n int64) string { return fmt.Sprintf("%d.%d", n/100, n%100/10) }

func formatMicros(n int64) string { return fmt.Sprintf("%d.%02d ms", n/1000, n%1000/10) }

func formatBytes(n int64) string {
	for i, unit := range []string{"TiB", "GiB", "MiB", "KiB"} {
		if size := int64(1) << (40 - 10*i); n >= size {
			return formatHundredths(mulDiv(n, 100, size)) + " " + unit
		}
	}
	return fmt.Sprintf("%d B", n)
}
