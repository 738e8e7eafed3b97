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

	"github.com/pawlbroker/pawl/workloads/e2e/bench/cluster"
	"github.com/pawlbroker/pawl/workloads/e2e/bench/disk"
	"github.com/pawlbroker/pawl/workloads/e2e/bench/results"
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
	switchesBefore, othersBefore := d.ContextSwitches(), d.suite.brokersCPU(d)
	machineBefore, machineErr := readMachineUsage()
	before, beforeErr := d.Usage()
	result, runErr := run()
	after, afterErr := d.Usage()
	compilerCores := float64(d.CompileTime()-compiledBefore) / float64(time.Since(start))
	if err := errors.Join(runErr, resetErr, machineErr, beforeErr, afterErr, <-profiled); err != nil {
		return nil, result, err
	}
	if result.Bytes == 0 {
		return nil, result, errors.New("no records were transferred")
	}

	payload, records := float64(result.Bytes), float64(max(result.Records, 1))
	sample := results.Sample{
		results.MBPerSecond: result.MBPerSecond(), results.RecordsPerSecond: result.RecordsPerSecond(),
		results.CPUSecondsPerGB:   (after.CPU - before.CPU).Seconds() / payload * 1e9,
		results.PeakMiB:           float64(after.PeakMemoryBytes) / (1 << 20),
		results.SwitchesPerRecord: float64(d.ContextSwitches()-switchesBefore) / records,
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
	machine, err := readMachineUsage()
	sample[results.NetworkPerByte] = float64(machine.loopbackBytes-machineBefore.loopbackBytes) / payload
	sample[results.PacketsPerRecord] = float64(machine.loopbackPackets-machineBefore.loopbackPackets) / records
	if dir == reading || t.measureOptions.countWrites { // otherwise the write-back has yet to happen
		idleClusters := d.suite.brokersCPU(d) - othersBefore
		sample[results.MachineCPUSecondsPerGB] = (machine.serverCPUSince(machineBefore) - idleClusters).Seconds() / payload * 1e9
	}
	return sample, result, err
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
	path := fmt.Sprintf("/debug/pprof/profile?seconds=%d", max(t.options.duration/time.Second, 1))
	profile, err := t.deployment.get(ctx, t.deployment.Nodes[0], path)
	if err != nil {
		return err
	}
	return errors.Join(os.MkdirAll(filepath.Dir(t.measureOptions.profilePath), 0o777), os.WriteFile(t.measureOptions.profilePath, profile, 0o666))
}

// get reads a page of a pawl node's HTTP port.
func (d *deployment) get(ctx context.Context, n *cluster.Node, path string) ([]byte, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+n.HTTPAddr+path, nil)
	if err != nil {
		return nil, err
	}
	if d.secured {
		request.URL.Scheme = "https"
		request.SetBasicAuth(cluster.SuperUser, password)
	}
	transport := http.Transport{TLSClientConfig: d.suite.clientTLS, DisableKeepAlives: true}
	response, err := transport.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("GET %s: %s", request.URL, response.Status)
	}
	return io.ReadAll(response.Body)
}

func milliseconds(d time.Duration) float64 { return d.Seconds() * 1000 }
