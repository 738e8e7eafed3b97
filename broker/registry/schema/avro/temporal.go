package avro

import (
	"encoding/binary"
	"regexp"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/broker/registry/schema/jsontext"
)

// This file has the logical types for dates and times. Each counts units since 1970-01-01T00:00:00, and its natural form
// is the text of RFC 3339 or a part of that.

const (
	day             = 24 * time.Hour
	timeLayout      = "15:04:05.999999999"
	localLayout     = time.DateOnly + "T" + timeLayout
	timestampLayout = time.RFC3339Nano
)

// otherLayouts are further exact forms, as DuckDB, PostgreSQL and pandas export them.
var otherLayouts = map[string][]string{
	timestampLayout: {localLayout + "Z07", localLayout + "Z0700"},
	time.DateOnly:   {localLayout, localLayout + "Z"},
}

type temporalType struct {
	name   string
	kind   kind // that it annotates
	unit   time.Duration
	layout string
}

var dateType = &temporalType{"date", kindInt, day, time.DateOnly}

var temporalTypes = []*temporalType{
	dateType,
	{"time-millis", kindInt, time.Millisecond, timeLayout},
	{"time-micros", kindLong, time.Microsecond, timeLayout},
	{"timestamp-millis", kindLong, time.Millisecond, timestampLayout},
	{"timestamp-micros", kindLong, time.Microsecond, timestampLayout},
	{"timestamp-nanos", kindLong, time.Nanosecond, timestampLayout},
	{"local-timestamp-millis", kindLong, time.Millisecond, localLayout},
	{"local-timestamp-micros", kindLong, time.Microsecond, localLayout},
	{"local-timestamp-nanos", kindLong, time.Nanosecond, localLayout},
}

var unitNames = map[time.Duration]string{day: "days", time.Millisecond: "milliseconds", time.Microsecond: "microseconds", time.Nanosecond: "nanoseconds"}

// belowNanoseconds matches the digits that time.Parse would drop.
var belowNanoseconds = regexp.MustCompile(`[.,]\d{9}0*[1-9]`)

func (*temporalType) naturalKind() jsontext.Kind { return jsontext.String }

func (t *temporalType) meaning() string { return t.name }

func (t *temporalType) encode(e *encoder, n *node, v *jsontext.Value) *mismatch {
	var count int64
	var isExact bool
	if v.Kind == jsontext.String {
		at, ok := t.parse(v.Text)
		if !ok {
			return t.mismatch(v, t.describeMalformed(v.Text))
		}
		count = t.count(at)
		isExact = t.time(count).Equal(at) && !belowNanoseconds.MatchString(v.Text) // not after rounding or an overflow
	} else {
		count, isExact = parseWholeNumber(n.kind, v.Text)
	}
	if !isExact || !t.permits(count) {
		return t.mismatch(v, "is not a "+t.name+" in whole "+unitNames[t.unit])
	}
	if t.unit == day && v.Kind == jsontext.Number && e.notation != schema.Standard {
		if at, err := time.Parse("20060102", v.Text); err == nil {
			return mismatchf("%s could be %q, or that many days since 1970; write a date in quotes", v, at.Format(t.layout))
		}
	}
	e.out = binary.AppendVarint(e.out, count)
	return nil
}

func (t *temporalType) describeMalformed(text string) string {
	if _, lacksZone := t.parse(text + "Z"); lacksZone {
		return "has no zone, which a " + t.name + " needs"
	}
	return "does not have the form of a " + t.name
}

func (t *temporalType) mismatch(v *jsontext.Value, defect string) *mismatch {
	origin := "1970"
	if t.layout == timeLayout {
		origin = "midnight"
	}
	example := time.Date(2026, 3, 1, 14, 30, 0, 0, time.UTC).Format(t.layout)
	return mismatchf("%.50s %s; write it as %q, or as the %s since %s", v, defect, example, unitNames[t.unit], origin)
}

// permits reports whether a count is a value of the type. Only a time of day has a narrower range than its kind.
func (t *temporalType) permits(count int64) bool {
	return t.layout != timeLayout || 0 <= count && count < int64(day/t.unit)
}

func (t *temporalType) parse(text string) (at time.Time, ok bool) {
	const maxTextBytes = 64 // time.Parse would copy a long text into its error
	if len(text) > maxTextBytes {
		return at, false
	}
	text = strings.Replace(text, " ", "T", 1) // RFC 3339 permits the space
	at, err := time.Parse(t.layout, text)
	for _, layout := range otherLayouts[t.layout] {
		if err != nil {
			at, err = time.Parse(layout, text)
		}
	}
	if t.layout == timeLayout {
		at = at.AddDate(1970, 0, 0) // from the year 0
	}
	return at, err == nil
}

// count rounds, and may overflow.
func (t *temporalType) count(at time.Time) int64 {
	if t.unit == day {
		return at.Unix() / int64(day/time.Second)
	}
	return at.Unix()*int64(time.Second/t.unit) + int64(at.Nanosecond())/int64(t.unit)
}

func (t *temporalType) time(count int64) time.Time {
	if t.unit == day {
		return time.Unix(count*int64(day/time.Second), 0).UTC()
	}
	perSecond := int64(time.Second / t.unit)
	return time.Unix(count/perSecond, count%perSecond*int64(t.unit)).UTC()
}

// format returns the natural form, or "" for a value that RFC 3339 cannot express.
func (t *temporalType) format(count int64) string {
	at := t.time(count)
	if !t.permits(count) || at.Year() < 0 || at.Year() > 9999 {
		return ""
	}
	return `"` + at.Format(t.layout) + `"`
}
