package results

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// This file renders a Set of results as Markdown tables. A Row is a workload, not a table row: it gets one table line
// for each Mode (durability setting) in which it ran, and each system has a column. A table entry is a Figure, which is
// the median of one metric over all rounds. Empty columns and tables are left out.
//
// Besides pawl and Kafka, the systems are "baseline", another build of pawl, and "null", a minimal server that shows
// the machine's limit.

var metricLabels = map[Metric]string{
	MBPerSecond: "MB/s", RecordsPerSecond: "records/s", TransactionsPerSecond: "transactions/s",
	P50: "p50, ms", P99: "p99, ms", P999: "p99.9, ms", P99Alone: "p99 without background work, ms", MeanRoundTrip: "mean, ms",
	CPUSecondsPerGB: "brokers' CPU, s per GB", MachineCPUSecondsPerGB: "machine's CPU, s per GB", PeakMiB: "memory of all nodes, MiB",
	WrittenPerByte: "disk GB per GB and replica", NetworkPerByte: "network GB per GB",
}

// Markdown returns the tables of all results.
func (s *Set) Markdown() string {
	var b strings.Builder
	for _, run := range s.Runs {
		fmt.Fprintf(&b, "`%s`, %s, on %s.\n\n", run.Command, run.Started.Format(time.DateOnly), run.Machine)
	}
	const throughput, latency = true, false // the values of isThroughput in comparisonTable
	tables := []*table{
		s.comparisonTable("Throughput", throughput, func(r Row) []Metric { return []Metric{r.Throughput} }),
		s.comparisonTable("End-to-end latency", latency, func(Row) []Metric { return []Metric{P50, P99, P999, P99Alone, MeanRoundTrip} }),
		s.relativeTable("Throughput / throughput on one partition", func(r Row, c Contender) string {
			return ratio(s.Figure(r.Name, c, r.Throughput), s.Figure(r.Reference, c, r.Throughput))
		}),
		s.relativeTable("Live p99 during background work / without it", func(r Row, c Contender) string {
			return ratio(s.Figure(r.Name, c, P99), s.Figure(r.Name, c, P99Alone))
		}),
		s.costTable("Restart after kill -9, seconds", RestartSeconds),
		s.costTable("Pause of writes after kill -9 of one node, ms", WritePause),
		s.costTable("Broker CPU, seconds per GB", CPUSecondsPerGB),
		s.costTable("CPU of the machine less the clients, seconds per GB", MachineCPUSecondsPerGB),
		s.costTable("Network bytes per payload byte", NetworkPerByte),
		s.costTable("Packets per record", PacketsPerRecord),
		s.costTable("Context switches of all nodes per record", SwitchesPerRecord),
		s.costTable("Peak resident memory of all nodes, MiB", PeakMiB),
		s.costTable("Bytes written to disk per payload byte and replica", WrittenPerByte),
		s.costTable("Acknowledgement p99 under saturation, ms", AckP99),
		s.relativeTable("Bytes read from disk per fetched byte", func(r Row, c Contender) string {
			return s.Figure(r.Name, c, ReadPerByte).String()
		}),
		s.growthTable(Systems...),
		s.failureTable(),
		s.rowTable(),
	}
	for _, t := range tables {
		b.WriteString(t.String())
	}
	return b.String()
}

// modes returns the row's modes in a fixed order.
func (r Row) modes() []Mode {
	return slices.DeleteFunc(slices.Clone(Modes), func(m Mode) bool { return !slices.Contains(r.Modes, m) })
}

// costTable is a comparisonTable of one metric for which lower is better.
func (s *Set) costTable(title string, m Metric) *table {
	const isThroughput = false
	return s.comparisonTable(title, isThroughput, func(Row) []Metric { return []Metric{m} })
}

// comparisonTable returns a table with a line for each workload, mode and metric. Its columns are each
// system's median and the ratios between them. isThroughput says that higher values are better.
func (s *Set) comparisonTable(title string, isThroughput bool, metrics func(Row) []Metric) *table {
	t := &table{title: title, header: []string{
		"row", "mode", "figure", "pawl", "baseline", "Kafka", "null", "disk",
		"pawl / Kafka", "pawl / baseline", "pawl / null", "pawl / disk",
	}}
	for _, row := range s.Rows {
		for _, mode := range row.modes() {
			for _, m := range metrics(row) {
				figure := func(system System) Figure { return s.Figure(row.Name, mode.Contender(system), m) }
				pawl := figure(Pawl)
				baseline := figure(Baseline)
				kafka := figure(Kafka)
				null := figure(Null)
				measured := pawl.Rounds+baseline.Rounds+kafka.Rounds+null.Rounds > 0
				// A line without figures is shown only in the throughput table, to report that pawl or
				// Kafka failed. m is empty for a workload that has no throughput.
				failed := isThroughput && m != "" && (pawl.Failed || kafka.Failed)
				if !measured && !failed {
					continue
				}
				to := func(other System) Ratio { return s.Ratio(row.Name, mode, other, m) }
				toKafka := ratioToKafka(to(Kafka), pawl, kafka, isThroughput)
				if s.KafkaWasCompiling(row.Name, mode) {
					toKafka = strings.TrimSpace(toKafka + " (Kafka was compiling)")
				}
				t.add(row.Name, string(mode), metricLabels[m], pawl.String(), baseline.String(), kafka.String(), null.String(), figure(Disk).String(),
					toKafka, to(Baseline).String(), to(Null).String(), to(Disk).String())
			}
		}
	}
	return t
}

// ratioToKafka is pawl's ratio to Kafka. It is marked "loses" if pawl is clearly worse, or
// failed where Kafka did not.
func ratioToKafka(r Ratio, pawl, kafka Figure, higherIsBetter bool) string {
	text := r.String()
	isLower := r.Mean < 1
	isWorse := r.isClear() && isLower == higherIsBetter
	onlyPawlFailed := pawl.Failed && kafka.Rounds > 0
	if isWorse || onlyPawlFailed {
		return "**" + strings.TrimSpace(text+" loses") + "**"
	}
	return text
}

// relativeTable returns a table with a line for each workload and mode, and value's result for each
// system.
func (s *Set) relativeTable(title string, value func(Row, Contender) string) *table {
	t := &table{title: title, header: []string{"row", "mode", "pawl", "baseline", "Kafka", "null", "disk"}}
	for _, row := range s.Rows {
		for _, mode := range row.modes() {
			var values []string
			for _, system := range Systems {
				values = append(values, value(row, mode.Contender(system)))
			}
			if slices.ContainsFunc(values, func(v string) bool { return v != "" && v != "failed" }) {
				t.add(append([]string{row.Name, string(mode)}, values...)...)
			}
		}
	}
	return t
}

// growthTable shows whether a cost grows, within a round or from one to the next. All rounds share their processes.
func (s *Set) growthTable(systems ...System) *table {
	t := &table{title: "Costs over time", header: []string{"row", "system", "figure", "each third of each round", "last / first"}}
	for _, row := range s.Rows {
		for _, mode := range row.modes() {
			for _, system := range systems {
				for _, m := range []Metric{CPUSecondsPerGB, PeakMiB, WrittenPerByte} {
					t.addGrowth(s.series[seriesKey{row.Name, mode.Contender(system)}], m)
				}
			}
		}
	}
	return t
}

// addGrowth adds a line to a growthTable, if the cells have the thirds of m.
func (t *table) addGrowth(cells []Cell, m Metric) {
	var rounds []string
	var first, last Figure
	for _, cell := range cells {
		third := func(i int) Figure { return Figure{Median: cell.Sample[m.InThird(i)], Rounds: 1} }
		if _, ok := cell.Sample[m.InThird(0)]; ok && !cell.Disturbed {
			first, last = cmp.Or(first, third(0)), third(2)
			rounds = append(rounds, fmt.Sprintf("%v, %v, %v", third(0), third(1), last))
		}
	}
	if rounds != nil {
		t.add(cells[0].Row, cells[0].Contender.String(), metricLabels[m], strings.Join(rounds, "; "), ratio(last, first))
	}
}

func (s *Set) failureTable() *table {
	t := &table{title: "Failed cells", header: []string{"row", "system", "round", "error"}}
	for _, cell := range s.Failures() {
		t.add(cell.Row, cell.Contender.String(), fmt.Sprint(cell.Round), cell.Error)
	}
	return t
}

// rowTable has the clean rounds of each row's worst contender, and the disturbed cells of all.
func (s *Set) rowTable() *table {
	t := &table{title: "Rows", header: []string{"row", "nodes", "fewest clean rounds", "dropped as disturbed", "workload"}}
	for _, row := range s.Rows {
		var clean []int
		dropped := 0
		for key, cells := range s.series {
			if key.row == row.Name {
				kept := slices.DeleteFunc(slices.Clone(cells), func(c Cell) bool { return c.Disturbed })
				clean, dropped = append(clean, len(kept)), dropped+len(cells)-len(kept)
			}
		}
		if len(clean) > 0 {
			t.add(row.Name, fmt.Sprint(row.Nodes), fmt.Sprint(slices.Min(clean)), fmt.Sprint(dropped), cmp.Or(row.Description, "-"))
		}
	}
	return t
}
