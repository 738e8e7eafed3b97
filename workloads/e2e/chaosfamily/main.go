// Command chaosfamily tests `pawl chaos` on a family of programs.
//
// The family is one relay with a switch for its bug, and independent switches for its habits. A round runs each bug
// and each correct program under each habit, side by side and with the default faults. The command fails unless every
// bug is caught and every correct program passes.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/spf13/pflag"
)

const (
	// runsPerCore leaves the cores partly idle. A run takes about a twentieth of one.
	runsPerCore = 12
	// startInterval spreads the starts of the clusters, which take more than that.
	startInterval = time.Second
)

func main() {
	log.SetFlags(0)
	if len(os.Args) == 3 && os.Args[1] == relayCommand {
		log.Fatal(runRelay(os.Args[2]))
	}
	pawl := pflag.String("pawl", "bin/pawl", "the pawl binary to test")
	round := pflag.Uint("round", 1, "selects the seeds and the combinations of habits")
	only := pflag.StringSlice("only", nil, "run only these kinds of program (default all)")
	parallel := pflag.Uint("parallel", uint(runsPerCore*runtime.NumCPU()), "the most runs at once")
	logDir := pflag.String("logs", "bin/chaos-family", "directory for the log and the result of each run")
	pflag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := runRound(ctx, *pawl, int(*round), int(max(*parallel, 1)), *only, *logDir); err != nil {
		log.Fatal(err)
	}
}

func runRound(ctx context.Context, pawl string, round, parallel int, only []string, logDir string) error {
	for _, name := range only {
		if !slices.Contains(kinds, kind(name)) {
			return fmt.Errorf("--only %s: want one of %v", name, kinds)
		}
	}
	self, err := os.Executable()
	logDir, absErr := filepath.Abs(logDir)
	if err := errors.Join(err, absErr, os.MkdirAll(logDir, 0o777)); err != nil {
		return err
	}
	var runs []*run
	var running sync.WaitGroup
	slots := make(chan struct{}, parallel)
	for i, p := range plan(round) {
		if len(only) > 0 && !slices.Contains(only, string(p.Kind)) {
			continue
		}
		r := &run{program: p, seed: 100*round + i}
		runs = append(runs, r)
		slots <- struct{}{}
		running.Go(func() {
			r.execute(ctx, pawl, self, filepath.Join(logDir, fmt.Sprint(r.seed)))
			<-slots
		})
		time.Sleep(startInterval)
	}
	running.Wait()

	fmt.Println("| seed | program | commits | batches | instances | stays in its group | outcome | seconds | since the loss | summary |\n|--:|---|---|---|--:|---|---|--:|--:|---|")
	wrong := 0
	for _, r := range runs {
		outcome := r.outcome()
		if outcome != passed && outcome != caught {
			wrong++
		}
		fmt.Printf("| %d | %s | %v | %s | %d | %t | %s | %d | %.0f | %s |\n",
			r.seed, r.Kind, r.CommitInterval, r.Batching, r.Instances, r.StaysInGroup, outcome, r.result.WallMillis/1000, r.verdictDelay().Seconds(), r.result.Summary)
	}
	if wrong > 0 {
		return fmt.Errorf("%d of %d runs have a wrong outcome; %s has their logs", wrong, len(runs), logDir)
	}
	return nil
}
