// Package isoduration parses the ISO 8601 durations of Kafka's settings, such as P1DT12H or PT0.5S.
package isoduration

import (
	"errors"
	"math"
	"regexp"
	"strconv"
)

// format has the groups days, time part, hours, minutes, seconds and fraction of a second.
var format = regexp.MustCompile(`^[Pp](?:(\d+)[Dd])?([Tt](?:(\d+)[Hh])?(?:(\d+)[Mm])?(?:(\d+)(?:[.,](\d{0,9}))?[Ss])?)?$`)

// ParseMillis returns a duration of the form PnDTnHnMn.nS in whole milliseconds. Any unit may be left out, but
// not all of them, and none may be negative.
func ParseMillis(s string) (int64, error) {
	m := format.FindStringSubmatch(s)
	if m == nil || len(s) == len("P") || len(m[2]) == len("T") {
		return 0, errors.New("want a duration of the form PnDTnHnMn.nS, such as P1D or PT30M")
	}
	units := []struct {
		digits string
		millis int64
	}{{m[1], 24 * 3_600_000}, {m[3], 3_600_000}, {m[4], 60_000}, {m[5], 1000}, {(m[6] + "000")[:3], 1}}
	total := int64(0)
	for _, u := range units {
		n, err := strconv.ParseInt("0"+u.digits, 10, 64)
		if err != nil || n > (math.MaxInt64-total)/u.millis {
			return 0, errors.New("the duration is too long")
		}
		total += n * u.millis
	}
	return total, nil
}
