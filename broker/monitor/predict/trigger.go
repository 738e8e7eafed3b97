package predict

// This file turns scores into warnings. Once per window (pawl.predict.window.ms, a minute by default), each Kind of
// failure gets a score, in a unit of its own:
//
//   - DiskFull and RetentionLoss: the windows that remain until it happens, so a lower score is worse.
//   - SlowDisk and SlowLink: the latency, in percent of the expected one.
//   - IOErrors and Restarts: the recent incidents beyond the usual number, in hundredths.

// Scores has a score for each kind. That of RetentionLoss is the worst group's.
type Scores [Kinds]int64

// NoScore is the score of a window without a measurement.
const NoScore = -1

// Threshold says when scores become a warning.
type Threshold struct {
	// Level is the score at which a window starts to count as bad. Higher scores are bad too or, if Below is set,
	// lower ones.
	Level int64 `json:"level"`
	Below bool  `json:"below"`
	// Hold is the number by which bad windows must outnumber good ones for the trigger to fire.
	Hold int64 `json:"hold"`
}

// Thresholds has a threshold for each kind.
type Thresholds [Kinds]Threshold

// DefaultThresholds returns the thresholds that `pawlsim predict --backend model` selects.
// The alert rules repeat the levels.
func DefaultThresholds() Thresholds {
	return Thresholds{
		DiskFull:      {Level: 90, Below: true, Hold: 5},
		RetentionLoss: {Level: 120, Below: true, Hold: 20},
		SlowDisk:      {Level: 275, Hold: 40},
		SlowLink:      {Level: 350, Hold: 40},
		IOErrors:      {Level: 200, Hold: 5},
		Restarts:      {Level: 250, Hold: 1},
	}
}

// maxUnmeasuredWindows is the number of windows for which a Trigger keeps its state without a score.
const maxUnmeasuredWindows = 60

// Trigger debounces scores. It counts bad windows up and good ones down, fires when the count reaches Hold,
// and resolves at zero. While it fires, a score must be better than Level by a quarter to count as good.
type Trigger struct {
	count             int64
	unmeasuredWindows int64 // consecutive windows without a score
	firing            bool
	// recovering is set while it fires although the last score was good.
	recovering bool
}

// Observe takes the score of a window and reports whether the trigger is firing.
func (t *Trigger) Observe(score int64, threshold Threshold) bool {
	// A window without a score changes nothing, until there have been more than maxUnmeasuredWindows in a row. From
	// then on each lowers the count, so that the warning ends.
	if score != NoScore {
		t.unmeasuredWindows = 0
	} else {
		t.unmeasuredWindows++
		if t.unmeasuredWindows <= maxUnmeasuredWindows {
			return t.firing
		}
	}

	margin := int64(0)
	if t.firing {
		margin = threshold.Level / 4
	}
	bad := score >= threshold.Level-margin
	if threshold.Below {
		bad = score-margin <= threshold.Level
	}
	if bad && score != NoScore {
		t.count = min(t.count+1, threshold.Hold)
	} else {
		t.count = max(t.count-1, 0)
	}
	t.firing = t.count > 0 && (t.firing || t.count == threshold.Hold)
	t.recovering = t.firing && !bad && score != NoScore
	return t.firing
}
