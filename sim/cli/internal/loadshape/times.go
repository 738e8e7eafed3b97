package loadshape

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

var (
	dateLayouts = []string{"2006-1-2", "2006/1/2", "1/2/2006", "2/1/2006", "2.1.2006", "1/2/06", "2/1/06", "2.1.06"}
	timeLayouts = []string{
		" 15:04:05", "T15:04:05Z07:00", "T15:04:05", " 15:04", "", " 15:04:05Z07:00", " 15:04:05Z07", "T15:04:05Z0700",
		"T15:04", "T15:04Z07:00", " 15:04:05 -0700", " 3:04:05 PM", " 3:04 PM",
	}
)

// parseTimes returns each row's timestamp in Unix seconds. One date layout must fit all rows. If
// several do, as when day and month could be swapped, it takes the one that gives the shortest time
// span.
func parseTimes(rows []row) (best []int64, err error) {
	// furthest is the greatest number of leading rows that any layout has parsed. If no layout
	// parses all, the row at that index is reported.
	furthest := 0
	for _, date := range dateLayouts {
		var seconds []int64
		for _, r := range rows {
			at, ok := parseTime(r.timestamp, date)
			if !ok {
				break
			}
			seconds = append(seconds, at)
		}
		furthest = max(furthest, len(seconds))
		parsedAll := len(seconds) == len(rows)
		if parsedAll && (best == nil || span(seconds) < span(best)) {
			best = seconds
		}
	}
	if best == nil {
		r := rows[furthest]
		return nil, fmt.Errorf("line %d: timestamp %.40q: want Unix time or a form like 2024-01-31 23:59:00", r.line, r.timestamp)
	}
	return best, nil
}

// parseTime parses a Unix time, or a date in dateLayout followed by any of the timeLayouts.
func parseTime(text, dateLayout string) (seconds int64, ok bool) {
	if v, err := strconv.ParseFloat(text, 64); err == nil && v >= 0 && v < 1e20 {
		// As seconds, this would be after the year 5000, so the unit is milliseconds, microseconds
		// or nanoseconds.
		for v >= 1e11 {
			v /= 1000
		}
		return int64(v), true
	}
	for _, layout := range timeLayouts {
		if t, err := time.Parse(dateLayout+layout, strings.TrimSuffix(text, " UTC")); err == nil {
			return t.Unix(), true
		}
	}
	return 0, false
}
