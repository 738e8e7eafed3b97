package metrics

import (
	"bufio"
	"crypto/sha256"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
)

// maxLabelBytes exceeds the longest topic name. Group ids can be much longer.
const maxLabelBytes = 256

// labels is a rendered list of label pairs, without the braces.
type labels string

var labelEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

// label renders one pair. A value that is too long or is not UTF-8 is repaired, and a
// hash of the original keeps it distinct.
func label(name, value string) labels {
	if len(value) > maxLabelBytes || !utf8.ValidString(value) {
		sum := sha256.Sum256([]byte(value))
		value = fmt.Sprintf("%s#%x", strings.ToValidUTF8(value[:min(len(value), maxLabelBytes)], "?"), sum[:8])
	}
	return labels(name + `="` + labelEscaper.Replace(value) + `"`)
}

func intLabel[T ~int32](name string, value T) labels { return label(name, strconv.Itoa(int(value))) }

func partitionLabels(topic string, index int32) labels {
	return intLabel("partition", index).and(label("topic", topic))
}

func (l labels) and(more labels) labels {
	if l == "" {
		return more
	}
	return l + "," + more
}

// writer streams the Prometheus text format. counter, gauge and histogram begin a metric family, and the
// following calls of writeInt, writeFloat or writeBuckets each add a series to it.
//
// Unlike a client_golang registry, it does not allocate, hash or sort each series, which would dominate a
// large scrape. The caller must keep series unique. Write errors surface when out is flushed.
type writer struct {
	out    *bufio.Writer
	family string // the metric family that the next series belong to
}

func (w *writer) counter(name, help string) *writer   { return w.beginFamily("counter", name, help) }
func (w *writer) gauge(name, help string) *writer     { return w.beginFamily("gauge", name, help) }
func (w *writer) histogram(name, help string) *writer { return w.beginFamily("histogram", name, help) }

func (w *writer) beginFamily(kind, name, help string) *writer {
	w.family = name
	fmt.Fprintf(w.out, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, kind)
	return w
}

func (w *writer) writeInt(l labels, v int64) { w.endLine(strconv.AppendInt(w.startLine("", l), v, 10)) }

func (w *writer) writeFloat(l labels, v float64) { w.endLine(appendFloat(w.startLine("", l), v)) }

// bucketLabels holds the "le" label of each histogram bucket, in seconds.
var bucketLabels = func() (all [telemetry.Buckets]labels) {
	for i := range all {
		all[i] = label("le", string(appendFloat(nil, float64(telemetry.Bound(i))/1e9)))
	}
	all[len(all)-1] = label("le", "+Inf")
	return all
}()

// writeBuckets writes the series of one histogram, in seconds.
func (w *writer) writeBuckets(l labels, h telemetry.Histogram) {
	var cumulative int64
	for i, n := range h.Counts {
		cumulative += n
		w.endLine(strconv.AppendInt(w.startLine("_bucket", l.and(bucketLabels[i])), cumulative, 10))
	}
	w.endLine(appendFloat(w.startLine("_sum", l), float64(h.SumMicros)/1e6))
	w.endLine(strconv.AppendInt(w.startLine("_count", l), h.Count, 10))
}

// startLine returns the start of a line, with the name and labels. The caller appends the value and passes
// the line to endLine.
func (w *writer) startLine(suffix string, l labels) []byte {
	line := w.out.AvailableBuffer()
	line = append(line, w.family...)
	line = append(line, suffix...)
	if l != "" {
		line = append(line, '{')
		line = append(line, l...)
		line = append(line, '}')
	}
	return append(line, ' ')
}

func (w *writer) endLine(line []byte) { w.out.Write(append(line, '\n')) }

func appendFloat(b []byte, v float64) []byte { return strconv.AppendFloat(b, v, 'f', -1, 64) }

// rows holds labelled items that several families describe.
type rows[T any] []row[T]

type row[T any] struct {
	labels labels
	item   T
}

func (r *rows[T]) add(l labels, item T) { *r = append(*r, row[T]{l, item}) }

// write adds one series per row to the writer's current family.
func (r rows[T]) write(w *writer, value func(T) int64) {
	for _, row := range r {
		w.writeInt(row.labels, value(row.item))
	}
}

func boolToInt(b bool) int64 {
	if b {
		return 1
	}
	return 0
}
