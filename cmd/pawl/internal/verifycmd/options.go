package verifycmd

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/pawlbroker/pawl/broker/server/config/units"
	"github.com/pawlbroker/pawl/internal/sys/samefile"
)

const (
	modelKafka, modelStrict                            = "kafka", "strict"
	workloadLog, workloadOffsets, workloadTransactions = "log", "offsets", "transactions"

	maxPartitions = 100
	maxOperations = 10_000_000 // the history is kept in memory
)

var workloadNames = []string{workloadLog, workloadOffsets, workloadTransactions}

type options struct {
	model, acks               string
	history, recheck, html    string // paths
	workloads, configs        []string
	duration, settle, timeout time.Duration
	rate                      int
	partitions                int32
	replication               int16

	topicConfigs map[string]*string // configs, with the defaults
}

func (o *options) register(f *pflag.FlagSet) {
	f.StringVar(&o.model, "model", modelKafka, "the guarantees to check: kafka or strict")
	f.DurationVar(&o.duration, "duration", time.Minute, "how long the workloads run")
	f.DurationVar(&o.settle, "settle", 2*time.Minute, "how long to wait for the cluster in the final read, and in each step of setup and cleanup")
	f.StringSliceVar(&o.workloads, "workloads", workloadNames, "the workloads to run")
	f.IntVar(&o.rate, "rate", 1000, "the most operations per second")
	f.StringVar(&o.acks, "acks", "all", "acks of the log workload's non-idempotent producers: all or 1; a lost write is a violation with either")
	f.Int32Var(&o.partitions, "partitions", 3, "partitions of each topic")
	f.Int16Var(&o.replication, "replication", 0, "replication factor of the topics (default 3, or the number of brokers if that is less)")
	f.StringArrayVar(&o.configs, "config", nil, "setting of the topics as key=value, such as min.insync.replicas=2")
	f.StringVar(&o.history, "history", "", "save the history in this new `file`")
	f.StringVar(&o.recheck, "recheck", "", "check the history in this `file` instead of a cluster")
	f.StringVar(&o.html, "out", "", "draw the run and its violations in this HTML `file`")
}

// complete validates the flags, and derives the other fields.
func (o *options) complete(f *pflag.FlagSet) (err error) {
	o.timeout, err = f.GetDuration("timeout")
	f.Visit(func(flag *pflag.Flag) {
		if o.recheck != "" && !slices.Contains([]string{"recheck", "model", "out", "json"}, flag.Name) {
			err = fmt.Errorf("--recheck uses no cluster, so it excludes --%s", flag.Name)
		}
	})
	unknownWorkload := func(name string) bool { return !slices.Contains(workloadNames, name) }
	switch {
	case err != nil:
		return err
	case f.Changed("recheck") && o.recheck == "":
		return errors.New("--recheck needs a file")
	case o.model != modelKafka && o.model != modelStrict:
		return fmt.Errorf("--model %q: want kafka or strict", o.model)
	case len(o.workloads) == 0 || slices.ContainsFunc(o.workloads, unknownWorkload):
		return fmt.Errorf("--workloads %q: want some of %s", strings.Join(o.workloads, ","), strings.Join(workloadNames, ","))
	case o.acks != "all" && o.acks != "1":
		return fmt.Errorf("--acks %q: want all or 1", o.acks)
	case o.acks == "1" && !slices.Contains(o.workloads, workloadLog):
		return errors.New("--acks 1 needs the log workload")
	case o.duration <= 0 || o.settle <= 0 || o.rate <= 0:
		return errors.New("--duration, --settle and --rate must be positive")
	case o.duration.Seconds()*float64(o.rate) > maxOperations:
		return fmt.Errorf("--duration %v at --rate %d exceeds the limit of %d operations: lower one of them", o.duration, o.rate, maxOperations)
	case o.partitions < 1 || o.partitions > maxPartitions:
		return fmt.Errorf("--partitions %d: want 1 to %d", o.partitions, maxPartitions)
	case f.Changed("replication") && o.replication < 1:
		return fmt.Errorf("--replication %d: want at least 1", o.replication)
	case samefile.Is(o.html, cmp.Or(o.history, o.recheck)):
		return fmt.Errorf("--out %s would overwrite the history", o.html)
	}
	keepRecords := map[string]*string{"cleanup.policy": new("delete"), "retention.ms": new("-1"), "retention.bytes": new("-1")}
	o.topicConfigs = maps.Clone(keepRecords)
	for _, config := range o.configs {
		key, value, ok := strings.Cut(config, "=")
		if !ok {
			return fmt.Errorf("--config %q: want key=value", config)
		}
		if want := keepRecords[key]; want != nil && value != *want {
			return fmt.Errorf("--config %s: want %s, since expired or compacted records would count as lost", config, *want)
		}
		value, err := units.Expand(key, value)
		if err != nil {
			return fmt.Errorf("--config %w", err)
		}
		o.topicConfigs[key] = &value
	}
	return nil
}
