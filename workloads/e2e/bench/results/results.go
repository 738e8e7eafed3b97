// Package results defines the benchmark's result files and turns them into tables.
// A file has one JSON Entry per line.
//
// A Row is one workload. A Contender is a system under test with one durability setting, and a Mode selects
// the contenders that are compared with each other. The benchmark measures each contender of a row in
// several rounds. One such measurement is a Cell, and a Figure summarizes one metric over the rounds.
package results

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"time"
)

// System names a broker under test.
type System string

// The systems, in the order of the tables' columns.
const (
	Pawl     System = "pawl"
	Baseline System = "baseline" // another build of pawl
	Kafka    System = "kafka"
	Null     System = "null" // a minimal server that shows the machine's limit
	Disk     System = "disk" // plain I/O without a broker
)

// Systems lists all systems.
var Systems = []System{Pawl, Baseline, Kafka, Null, Disk}

// Mode says which systems sync a write before they acknowledge it.
type Mode string

// The modes.
const (
	Synced   Mode = "synced"
	Unsynced Mode = "unsynced"
	Defaults Mode = "defaults" // all but Kafka sync
)

// Modes lists all modes.
var Modes = []Mode{Synced, Unsynced, Defaults}

// Contender returns the configuration in which a system takes part in the mode.
func (m Mode) Contender(s System) Contender {
	return Contender{System: s, Synced: m == Synced || (m == Defaults && s != Kafka)}
}

// Contender is a system with one durability setting.
type Contender struct {
	System System `json:"system"`
	Synced bool   `json:"synced"`
}

func (c Contender) String() string {
	if c.Synced {
		return string(c.System) + " synced"
	}
	return string(c.System) + " unsynced"
}

// Metric names a measured quantity.
type Metric string

// The metrics. Ratios to bytes and GB refer to the payload.
const (
	MBPerSecond            Metric = "mb_per_second"
	RecordsPerSecond       Metric = "records_per_second"
	TransactionsPerSecond  Metric = "transactions_per_second"
	CPUSecondsPerGB        Metric = "cpu_seconds_per_gb"
	MachineCPUSecondsPerGB Metric = "machine_cpu_seconds_per_gb" // with the kernel's threads, but not the clients
	NetworkPerByte         Metric = "network_per_byte"
	PacketsPerRecord       Metric = "packets_per_record"
	StolenSeconds          Metric = "stolen_seconds"
	StolenPercent          Metric = "stolen_percent" // of the time of all cores, beyond what the disk's traffic explains
	SwitchesPerRecord      Metric = "context_switches_per_record"
	PeakMiB                Metric = "peak_mib"
	WrittenPerByte         Metric = "written_per_byte"
	ReadPerByte            Metric = "read_per_byte"
	AckP99                 Metric = "ack_p99_ms" // under saturation, including the client's queue
	P50                    Metric = "p50_ms"     // end to end, as are the next three
	P99                    Metric = "p99_ms"
	P999                   Metric = "p99.9_ms"
	P99Alone               Metric = "p99_alone_ms"    // without the background work
	RestartSeconds         Metric = "restart_seconds" // from the start of a process to its first acknowledgement
	WritePause             Metric = "write_pause_ms"  // from the kill of one node until all partitions have acknowledged a record
	MeanRoundTrip          Metric = "mean_round_trip_ms"
	CompilerCores          Metric = "compiler_cores" // the mean use of CPU by the compilers of Kafka's JVMs
)

// BusyCompilerCores is the CompilerCores from which Kafka does not count as warm.
const BusyCompilerCores = 0.1

// The rule for disturbances is the same for every system, and ignores the outcome of the measurement.
const (
	// MaxStolenPercent is the StolenPercent above which a cell is disturbed, and counts for no figure.
	MaxStolenPercent = 5
	// MaxAttempts is how often a cell runs at most.
	MaxAttempts = 3
	// MinCleanRounds is how many undisturbed rounds a published figure needs.
	MinCleanRounds = 5
	// minLongRounds suffice instead if each lasts at least longRound.
	minLongRounds, longRound = 3, 10 * time.Minute
)

// Percentiles are the points of the latency distribution that a sample holds.
var Percentiles = []float64{10, 25, 50, 75, 90, 95, 98, 99, 99.5, 99.8, 99.9}

// Percentile returns the metric of an end-to-end latency percentile.
func Percentile(p float64) Metric { return Metric(fmt.Sprintf("p%g_ms", p)) }

// InThird returns the metric for a third of a round, counted from 0.
func (m Metric) InThird(third int) Metric { return Metric(fmt.Sprintf("%s_third_%d", m, third)) }

// Sample holds the figures of one measurement.
type Sample map[Metric]float64

// Entry is one line of a result file. One field is set.
type Entry struct {
	Run  *Run  `json:"run,omitempty"`
	Row  *Row  `json:"row,omitempty"`
	Cell *Cell `json:"cell,omitempty"`
}

// Run describes the command and the machine.
type Run struct {
	Started time.Time `json:"started"`
	Command string    `json:"command"`
	Machine string    `json:"machine"`
	Build   string    `json:"build,omitempty"` // of pawl
}

// Row describes a workload.
type Row struct {
	Name        string `json:"name"`
	Description string `json:"description"`
	Nodes       int    `json:"nodes"` // also the replication factor
	Modes       []Mode `json:"modes"`
	// Throughput is the metric in the throughput table, if any.
	Throughput Metric `json:"throughput,omitempty"`
	// Reference names a row with the same load on one partition.
	Reference string `json:"reference,omitempty"`
	// RoundSeconds is the length of a round of a production row.
	RoundSeconds float64 `json:"round_seconds,omitempty"`
}

// Cell is one round of one contender in one row. It has a sample or an error.
type Cell struct {
	Row string `json:"row"`
	Contender
	Round     int    `json:"round"`
	Sample    Sample `json:"sample,omitempty"`
	Error     string `json:"error,omitempty"`
	Disturbed bool   `json:"disturbed,omitempty"`
	// Seconds is the time that the cell took, with its preparation.
	Seconds float64 `json:"seconds"`
}

// A seriesKey identifies a series: the cells of all rounds of one contender in one row.
type seriesKey struct {
	row string
	Contender
}

// Set is the merged content of result files.
type Set struct {
	Runs   []Run
	Rows   []Row
	series map[seriesKey][]Cell
}

// Load merges result files. A file's cells for a row and contender replace those of
// earlier files.
func Load(paths ...string) (*Set, error) {
	s := &Set{series: map[seriesKey][]Cell{}}
	for _, path := range paths {
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		err = s.merge(f)
		f.Close()
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", path, err)
		}
	}
	return s, nil
}

func (s *Set) merge(r io.Reader) error {
	series := map[seriesKey][]Cell{}
	decoder := json.NewDecoder(r)
	for {
		var e Entry
		err := decoder.Decode(&e)
		switch {
		case err == io.EOF:
			maps.Copy(s.series, series)
			return nil
		case err != nil:
			return err
		case e.Run != nil:
			s.Runs = append(s.Runs, *e.Run)
		case e.Row != nil:
			s.addRow(*e.Row)
		case e.Cell != nil:
			key := seriesKey{e.Cell.Row, e.Cell.Contender}
			series[key] = append(series[key], *e.Cell)
		default:
			return fmt.Errorf("entry before byte %d is not a run, row or cell", decoder.InputOffset())
		}
	}
}

// addRow adds a row, or replaces the one of that name and keeps the modes of both.
func (s *Set) addRow(row Row) {
	if i := slices.IndexFunc(s.Rows, func(r Row) bool { return r.Name == row.Name }); i >= 0 {
		row.Modes = append(row.Modes, s.Rows[i].Modes...)
		s.Rows[i] = row
	} else {
		s.Rows = append(s.Rows, row)
	}
}

// Figure summarizes the rounds of one metric.
type Figure struct {
	Median float64
	Rounds int // 0 if the metric was not measured, or a round failed
	Failed bool
}

// Figure returns the median of a metric. One failed round fails the figure, because
// the median of the others would flatter the system.
func (s *Set) Figure(row string, c Contender, m Metric) Figure {
	var values []float64
	for _, cell := range s.series[seriesKey{row, c}] {
		if cell.Error != "" {
			return Figure{Failed: true}
		}
		if v, ok := cell.Sample[m]; ok && !cell.Disturbed {
			values = append(values, v)
		}
	}
	n := len(values)
	if n == 0 {
		return Figure{}
	}
	slices.Sort(values)
	return Figure{Median: (values[(n-1)/2] + values[n/2]) / 2, Rounds: n}
}

// KafkaWasCompiling reports whether Kafka was not warm in the median round, so that the comparison favours pawl.
func (s *Set) KafkaWasCompiling(row string, mode Mode) bool {
	return s.Figure(row, mode.Contender(Kafka), CompilerCores).Median >= BusyCompilerCores
}

// Failures returns the cells that have an error, in the order of the rows.
func (s *Set) Failures() (failed []Cell) {
	for _, row := range s.Rows {
		for _, system := range Systems {
			for _, synced := range []bool{true, false} {
				for _, cell := range s.series[seriesKey{row.Name, Contender{system, synced}}] {
					if cell.Error != "" {
						failed = append(failed, cell)
					}
				}
			}
		}
	}
	return failed
}
