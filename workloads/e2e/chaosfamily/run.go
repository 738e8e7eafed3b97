package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"
)

const (
	maxRunTime = 15 * time.Minute
	// recoveryAllowance is the default of pawl chaos --recovery.
	recoveryAllowance = 2 * time.Minute
	// maxVerdictDelay is the most from the commit of a lost record until the verdict.
	maxVerdictDelay = time.Minute
	// screenLines is the most that the report of a crash loop may have.
	screenLines = 30
)

// outcome is how a verdict compares with the truth.
type outcome string

const (
	passed     outcome = "passed"
	caught     outcome = "caught"
	missed     outcome = "**missed**"
	falseAlarm outcome = "**false alarm**"
	noVerdict  outcome = "**no verdict**"
	wrongCause outcome = "**wrong cause**"
	late       outcome = "**late**"
)

// run is one run of pawl chaos.
type run struct {
	program
	seed   int
	log    string // what --verbose printed
	result struct {
		Verdict, Summary, Explanation string
		WallMillis                    int64 `json:"wall_ms"`
	}
}

// execute runs pawl chaos with its default flags, apart from those that state the program's guarantee.
func (r *run) execute(ctx context.Context, pawl, self, logPrefix string) {
	args := []string{"chaos", "--json", "--verbose", fmt.Sprint("--seed=", r.seed), fmt.Sprint("--instances=", r.Instances)}
	if r.Kind == reorderPool || r.Kind == reorderRetry || r.Kind.isCorrect() && !r.Kind.isSink() {
		args = append(args, "--ordered")
	}
	if r.Kind.isSink() {
		args = append(args, "--aborted-input", "--match=value", `--setup=touch "$CHAOS_DIR/table"`, `--sink=cat "$CHAOS_DIR/table"`,
			`--break=cd "$CHAOS_DIR" && mv table away`, `--restore=cd "$CHAOS_DIR" && mv away table`)
	}
	if r.isTransactional() {
		args = append(args, "--expect=exactly-once")
	}
	switches, _ := json.Marshal(r.program) // it has only plain fields
	ctx, cancel := context.WithTimeout(ctx, maxRunTime)
	defer cancel()
	cmd := exec.CommandContext(ctx, pawl, append(args, "--", self, relayCommand, string(switches))...)
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1", "GOGC=400")   // so that more runs fit on a core
	cmd.Env = append(cmd.Env, "TMPDIR="+filepath.Dir(logPrefix)) // a failed run keeps its directory
	var log bytes.Buffer
	cmd.Stderr = &log
	printed, runErr := cmd.Output()
	r.log = log.String()
	if err := json.Unmarshal(printed, &r.result); err != nil {
		r.result.Summary = fmt.Sprint("no result: ", runErr)
	}
	if err := errors.Join(os.WriteFile(logPrefix+".log", log.Bytes(), 0o666), os.WriteFile(logPrefix+".json", printed, 0o666)); err != nil {
		r.result.Verdict, r.result.Summary = "", err.Error()
	}
}

// symptoms are what the summary must say about each bug.
var symptoms = map[kind]string{
	loss: " lost", skippedRecord: " lost", reorderPool: " reordered", reorderRetry: " reordered", duplication: " duplicated",
	deadConsumer: "stopped after", poisonMessage: " unprocessed", failedInsert: " lost", abortedRead: " unexpected",
}

func (r *run) outcome() outcome {
	switch verdict := r.result.Verdict; {
	case verdict != "ok" && verdict != "violation":
		return noVerdict
	case r.Kind.isCorrect() && verdict == "ok":
		return passed
	case r.Kind.isCorrect():
		return falseAlarm
	case verdict == "ok":
		return missed
	case !strings.Contains(r.result.Summary, symptoms[r.Kind]):
		return wrongCause
	case r.verdictDelay() > maxVerdictDelay:
		return late
	case r.Kind == deadConsumer && r.blamesALaterFault():
		return wrongCause
	case r.Kind == poisonMessage && time.Duration(r.result.WallMillis)*time.Millisecond > r.timeOf(errPoison.Error())+recoveryAllowance:
		return late
	case r.Kind == poisonMessage && !r.namesPoisonInAScreen():
		return wrongCause
	}
	return caught
}

// verdictDelay returns the time from the commit of the traced lost record until the verdict, or 0 without a loss.
func (r *run) verdictDelay() time.Duration {
	commit := firstTime(`(?s)records? lost.*?([\d.]+)s  \S+ OffsetCommit`, r.result.Explanation)
	if commit == 0 {
		return 0
	}
	return time.Duration(r.result.WallMillis)*time.Millisecond - commit
}

// namesPoisonInAScreen reports whether the explanation is short, and has a range of records with the poison message.
func (r *run) namesPoisonInAScreen() bool {
	var partition, offset int
	_, address, _ := strings.Cut(r.log, errPoison.Error())
	if _, err := fmt.Sscanf(address, " at input/%d@%d", &partition, &offset); err != nil {
		return false
	}
	var first, last int
	_, named, _ := strings.Cut(r.result.Explanation, fmt.Sprintf("fetched input/%d@", partition))
	_, err := fmt.Sscanf(named, "%d-%d", &first, &last)
	return err == nil && first <= offset && offset <= last && strings.Count(r.result.Explanation, "\n") <= screenLines
}

// timeOf returns when the program first printed a message, or 0.
func (r *run) timeOf(message string) time.Duration {
	return firstTime(`(?m)^ *([\d.]+)s  \S+ \| `+regexp.QuoteMeta(message), r.log)
}

// blamesALaterFault reports whether a handler had ended before the fault after which the program is said to have
// stopped. The zombie of the fault fencing does not count, since that fault kills it.
func (r *run) blamesALaterFault() bool {
	blamed := firstTime(`of this fault:\n *([\d.]+)s`, r.result.Explanation)
	for _, end := range regexp.MustCompile(`(?m)^ *[\d.]+s  (\S+) \| `+handlerEnded).FindAllStringSubmatch(r.log, -1) {
		if isZombie := strings.Contains(r.log, "stalled "+end[1]+" at"); !isZombie {
			return firstTime(`([\d.]+)s`, end[0]) < blamed
		}
	}
	return true
}

func firstTime(pattern, text string) time.Duration {
	match := regexp.MustCompile(pattern).FindStringSubmatch(text)
	if match == nil {
		return 0
	}
	seconds, _ := strconv.ParseFloat(match[1], 64) // the pattern has matched a number
	return time.Duration(seconds * float64(time.Second))
}
