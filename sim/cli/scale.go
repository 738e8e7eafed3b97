package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/pprof"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/sim/internal/scale"
)

// scaleOptions are the flags of the scale command.
type scaleOptions struct {
	seed                    uint64
	sizes                   []string
	topicPartitions         int
	memoryMiB               int64
	cpuProfile, heapProfile string
}

func scaleCommand() *cobra.Command {
	var o scaleOptions
	cmd := &cobra.Command{
		Use:   "scale",
		Short: "Measure the cost of a fixed scenario on clusters of different sizes",
		Args:  noArgs,
		RunE:  func(cmd *cobra.Command, _ []string) error { return o.run(cmd.OutOrStdout()) },
	}
	f := cmd.Flags()
	f.Uint64Var(&o.seed, "seed", 1, "seed of the runs")
	f.StringSliceVar(&o.sizes, "sizes", []string{"5x10000", "50x100000"}, "cluster sizes, each as BROKERSxPARTITIONS")
	f.IntVar(&o.topicPartitions, "topic-partitions", 100, "partitions per topic")
	f.Int64Var(&o.memoryMiB, "memory-mib", 5632, "soft limit of the Go heap")
	f.StringVar(&o.cpuProfile, "cpu-profile", "", "write a CPU profile of all runs to this file, with the labels size and phase")
	f.StringVar(&o.heapProfile, "heap-profile", "", "write a profile of the largest live heap to this file")
	return cmd
}

func (o *scaleOptions) run(out io.Writer) error {
	var sizes []scale.Size
	for _, text := range o.sizes {
		size := scale.Size{TopicPartitions: o.topicPartitions}
		_, err := fmt.Sscanf(text, "%dx%d", &size.Brokers, &size.Partitions)
		if err != nil || text != size.String() {
			return fmt.Errorf("%w: --sizes %q: want BROKERSxPARTITIONS, such as 5x10000", errUsage, text)
		}
		if err := size.Validate(); err != nil {
			return fmt.Errorf("%w: %w", errUsage, err)
		}
		sizes = append(sizes, size)
	}
	if o.memoryMiB < 1 || o.memoryMiB > 1<<30 {
		return fmt.Errorf("%w: --memory-mib %d: want 1 to %d", errUsage, o.memoryMiB, 1<<30)
	}
	if o.cpuProfile != "" {
		file, err := os.Create(o.cpuProfile)
		if err != nil {
			return err
		}
		defer file.Close()
		if err := pprof.StartCPUProfile(file); err != nil {
			return err
		}
		defer pprof.StopCPUProfile()
	}
	// A garbage collection of the heap that all nodes share would be charged to one Node.Step.
	// Collect between the phases of the scenario instead, and within one only at the memory limit.
	oldGCPercent := debug.SetGCPercent(-1)
	defer debug.SetGCPercent(oldGCPercent)
	oldMemoryLimit := debug.SetMemoryLimit(o.memoryMiB << 20)
	defer debug.SetMemoryLimit(oldMemoryLimit)

	// threadCPU measures the current thread, so the run must stay on it.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	for _, size := range sizes {
		if err := o.measure(size, out); err != nil {
			return err
		}
	}
	return nil
}

// measure runs the scenario at one size and prints a row for each phase.
func (o *scaleOptions) measure(size scale.Size, out io.Writer) error {
	fmt.Fprintf(out, "%d brokers, %d partitions in topics of %d, replication factor 3\n", size.Brokers, size.Partitions, size.TopicPartitions)
	const row = "%-18v %12v %7v %10v %9v %9v %9v %13v %8v %15v  %v\n"
	fmt.Fprintf(out, row, "phase", "simulated ms", "CPU ms", "in Step ms", "events", "messages", "sent KiB", "allocated MiB", "live MiB", "longest Step ms", "its event")
	var before runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	startCPU := threadCPU()
	var peakBytes uint64
	var profileErr error
	label := func(phase string) {
		pprof.SetGoroutineLabels(pprof.WithLabels(context.Background(), pprof.Labels("size", size.String(), "phase", phase)))
	}
	// Run calls Begin before each phase and Done after it. Done reads the CPU time before it
	// collects garbage and restarts the measurement last, so that its own work is not counted.
	err := scale.Run(o.seed, size, scale.Options{CPU: threadCPU, Begin: label, Done: func(p scale.Phase) {
		used := threadCPU() - startCPU
		var after runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&after)
		fmt.Fprintf(out, row, p.Name, p.Simulated.Milliseconds(), used.Milliseconds(), p.StepCPU.Milliseconds(),
			p.Steps, p.Messages, p.Bytes>>10, (after.TotalAlloc-before.TotalAlloc)>>20, after.HeapAlloc>>20,
			p.LongestStep.Milliseconds(), p.LongestEvent)
		if o.heapProfile != "" && after.HeapAlloc > peakBytes {
			peakBytes = after.HeapAlloc
			profileErr = writeHeapProfile(o.heapProfile)
		}
		before = after
		startCPU = threadCPU()
	}})
	fmt.Fprintln(out)
	return cmp.Or(err, profileErr)
}

func writeHeapProfile(name string) error {
	file, err := os.Create(name)
	if err != nil {
		return err
	}
	return cmp.Or(pprof.WriteHeapProfile(file), file.Close())
}
