// Package loadshape reads a time series from CSV, as spreadsheets and monitoring tools
// export it, and resamples it to a relative load per minute.
package loadshape

import (
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/pawlbroker/pawl/internal/textfile"
)

const (
	maxFileBytes = 64 << 20
	maxMinutes   = 5 * 366 * 24 * 60
	// maxLoad, in thousandths of the mean, clips peaks at 1,000 times the mean. That bounds the
	// cost of simulating them.
	maxLoad = 1000 * 1000
)

// Read returns the load of each minute in thousandths of the mean. Rows may be in any
// order. Those within a minute are averaged, and a value lasts until the next.
func Read(r io.Reader) ([]int64, error) {
	data, err := io.ReadAll(io.LimitReader(textfile.NewReader(r), maxFileBytes+1))
	if err != nil {
		return nil, err
	}
	if len(data) > maxFileBytes {
		return nil, fmt.Errorf("the file is larger than %d MiB", maxFileBytes>>20)
	}
	rows, err := parseRows(string(data))
	if err != nil {
		return nil, err
	}
	if len(rows) < 2 {
		return nil, errors.New("want at least two rows of timestamp,value")
	}
	seconds, err := parseTimes(rows)
	if err != nil {
		return nil, err
	}
	return resample(rows, seconds)
}

// resample converts rows to the result of Read. seconds holds the Unix time of each row.
func resample(rows []row, seconds []int64) ([]int64, error) {
	first := slices.Min(seconds)
	minutes := span(seconds) / 60
	if minutes < 1 || minutes > maxMinutes {
		return nil, fmt.Errorf("the timestamps span %d minutes; want between a minute and five years", minutes)
	}
	minutes += max(minutes/int64(len(rows)-1), 1) // the last value lasts for a mean interval
	values, counts := make([]float64, minutes), make([]int32, minutes)
	// Keep the running mean of each minute's rows.
	for i, row := range rows {
		minute := (seconds[i] - first) / 60
		counts[minute]++
		values[minute] += (row.value - values[minute]) / float64(counts[minute])
	}
	// A minute without a row repeats the previous one. Minute 0 always has a row.
	mean := 0.0
	for i := range values {
		if counts[i] == 0 {
			values[i] = values[i-1]
		}
		mean += (values[i] - mean) / float64(i+1)
	}
	if mean == 0 {
		return nil, errors.New("every value is zero")
	}
	shape := make([]int64, minutes)
	for i, v := range values {
		shape[i] = int64(min(math.Round(v/mean*1000), maxLoad))
	}
	return shape, nil
}

func span(seconds []int64) int64 { return slices.Max(seconds) - slices.Min(seconds) }
