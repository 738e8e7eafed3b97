//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/pawlbroker/pawl/workloads/internal/bench/disk"
	"github.com/pawlbroker/pawl/workloads/internal/bench/results"
	"github.com/pawlbroker/pawl/workloads/load"
)

// direction says whether a load's payload goes to the brokers or comes from them.
type direction int

const (
	writing direction = iota
	reading
)

// measureOptions are the optional parts of a measurement.
type measureOptions struct {
	// countWrites measures the bytes written to the disk per payload byte and replica.
	countWrites bool
	// steadyState omits the sync that otherwise precedes the final count of disk writes. It suits a load
	// that begins and ends with the same amount of dirty data, where that sync would add earlier writes to
	// the count.
	steadyState bool
	isWarmUp    bool   // the result is discarded, so a long workload may be shortened
	profilePath string // file for a CPU profile, if any
}

// meter runs a load, and returns its throughput and the brokers' use of CPU, memory and disk.
func (t *topic) meter(ctx context.Context, dir direction, run func() (load.Result, error)) (results.Sample, load.Result, error) {
	d := t.deployment
	resetErr := d.ResetPeakMemory()
	profiled := make(chan error, 1)
	go func() { profiled <- t.saveProfile(ctx) }()
	writtenBefore, hasDevice := d.suite.writtenBytes()
	start, compiledBefore := time.Now(), d.CompileTime()
	before, beforeErr := d.Usage()
	result, runErr := run()
	after, afterErr := d.Usage()
	compilerCores := float64(d.CompileTime()-compiledBefore) / float64(time.Since(start))
	if err := errors.Join(runErr, resetErr, beforeErr, afterErr, <-profiled); err != nil {
		return nil, result, err
	}
	if result.Bytes == 0 {
		return nil, result, errors.New("no records were transferred")
	}

	payload := float64(result.Bytes)
	sample := results.Sample{
		results.MBPerSecond: result.MBPerSecond(), results.RecordsPerSecond: result.RecordsPerSecond(),
		results.CPUSecondsPerGB: (after.CPU - before.CPU).Seconds() / payload * 1e9,
		results.PeakMiB:         float64(after.PeakMemoryBytes) / (1 << 20),
	}
	if d.system == results.Kafka {
		sample[results.CompilerCores] = compilerCores
	}
	if dir == reading {
		sample[results.ReadPerByte] = float64(after.ReadBytes-before.ReadBytes) / payload
	} else if t.measureOptions.countWrites && hasDevice {
		if !t.measureOptions.steadyState {
			if err := disk.Sync(d.Dir); err != nil {
				return nil, result, err
			}
		}
		if written, ok := d.suite.writtenBytes(); ok {
			sample[results.WrittenPerByte] = float64(written-writtenBefore) / payload / float64(d.nodes)
		}
	}
	return sample, result, nil
}

// writtenBytes returns how much has been written to the devices of the data and of the journals.
func (s *suite) writtenBytes() (int64, bool) { return disk.WrittenBytes(s.dirs()...) }

// meterProduce meters a load that writes, and verifies what was acknowledged.
func (t *topic) meterProduce(ctx context.Context, run func() (load.Result, error)) (results.Sample, load.Result, error) {
	s, r, err := t.meter(ctx, writing, run)
	if err != nil {
		return nil, r, err
	}
	return s, r, t.verifyAcknowledged(ctx, r.Records)
}

// saveProfile records a CPU profile of the first node for --duration, if the measurement asks for one.
func (t *topic) saveProfile(ctx context.Context) error {
	if t.measureOptions.profilePath == "" {
		return nil
	}
	url := fmt.Sprintf("http://%s/debug/pprof/profile?seconds=%d", t.deployment.Nodes[0].HTTPAddr, max(t.options.duration/time.Second, 1))
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s: %s", url, response.Status)
	}
	profile, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	return errors.Join(os.MkdirAll(filepath.Dir(t.measureOptions.profilePath), 0o777), os.WriteFile(t.measureOptions.profilePath, profile, 0o666))
}

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1000 }
