// Package isoduration parses the ISO 8601 durations of Kafka's settings, such as P1DT12H or PT0.5S.
package isoduration

import (
	"errors"
	"math"
	"regexp"
	"strconv"
)

// format also matches a P or a T with no unit after it, which ParseMillis rejects.
var format = regexp.MustCompile(`^[Pp](?:(\d+)[Dd])?([Tt](?:(\d+)[Hh])?(?:(\d+)[Mm])?(?:(\d+)(?:[.,](\d{0,9}))?[Ss])?)?$`)

// The groups of format.
const (
	days     = iota + 1
	timePart // everything from the T on
	hours
	minutes
	seconds
	fraction // of a second
)

// ParseMillis returns a duration of the form PnDTnHnMn.nS in whole milliseconds. Any unit may be left out, but
// not all of them, and none may be negative.
func ParseMillis(s string) (int64, error) {
	m := format.FindStringSubmatch(s)
	if m == nil || len(s) == len("P") || len(m[timePart]) == len("T") {
		return 0, errors.New("want a duration of the form PnDTnHnMn.nS, such as P1D or PT30M")
	}
	units := []struct {
		digits string
		millis int64
	}{
		{m[days], 24 * 3_600_000},
		{m[hours], 3_600_000},
		{m[minutes], 60_000},
		{m[seconds], 1000},
		{(m[fraction] + "000")[:3], 1}, // the first three decimal places
	}
	total := int64(0)
	for _, u := range units {
		n, err := strconv.ParseInt("0"+u.digits, 10, 64) // an omitted unit has no digits
		if err != nil || n > (math.MaxInt64-total)/u.millis {
			return 0, errors.New("the duration is too long")
		}
		total += n * u.millis
	}
	return total, nil
}
