package units

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// sizeKey matches the settings and quotas in bytes, or bytes per second. Other sizes and rates count members, threads
// or connections.
var sizeKey = regexp.MustCompile(`\.bytes(\.per\.second|\.between\.snapshots)?$|_byte_rate$|` +
	`\.(buffer\.size|receive\.size|throttled\.rate)$|^pawl\.(memory\.max|rebalance\.rate)$`)

var timeSuffixes = map[string]unit{
	"ms": {"milliseconds", 1}, "seconds": {"seconds", second}, "minutes": {"minutes", minute}, "hours": {"hours", hour},
}

// unitOf returns what a setting counts, or a nil dimension. It goes by the name, since the cluster may be newer than
// this program, or may be Kafka.
func unitOf(key string) (*dimension, unit) {
	if base, ok := timeSuffixes[key[strings.LastIndex(key, ".")+1:]]; ok {
		return durations, base
	}
	if sizeKey.MatchString(key) {
		return sizes, unit{"bytes", 1}
	}
	return nil, unit{}
}

// javaDouble matches numbers such as 5d and 1e6f, which Kafka accepts for the cleaner's rate.
var javaDouble = regexp.MustCompile(`^[\d.eE]+[dDfF]$`)

// Expand converts the value of a setting or quota to a number, if it has a unit. It leaves any other value for the
// broker to validate.
func Expand(key, value string) (string, error) {
	d, base := unitOf(key)
	text := strings.TrimSpace(value)
	if d == nil || key == "log.cleaner.io.max.bytes.per.second" && javaDouble.MatchString(text) {
		return value, nil
	}
	n, err := d.parse(text, base)
	if errors.Is(err, ErrSyntax) {
		return value, nil
	}
	if err != nil {
		return "", fmt.Errorf("%s=%s: %w", key, text, err)
	}
	return strconv.FormatInt(n, 10), nil
}

// unitWord matches the units, and the other words that people write for them.
var unitWord = regexp.MustCompile(`^(?i:ms|s|m|h|d|w|y|mo|(msec|milli|millisecond|sec|second|min|minute|hr|hour|day|wk|week|month|yr|year)s?|` +
	`b|[kmgt]i?b?|(kilo|mega|giga|tera|kibi|mebi|gibi|tebi)?bytes?|megs?|gigs?)$`)

// IsSplit reports whether word reads as the unit of a setting whose value is a bare number, as in retention.ms=7 days.
func IsSplit(key, value, word string) bool {
	d, _ := unitOf(key)
	_, err := strconv.ParseFloat(value, 64)
	return d != nil && err == nil && unitWord.MatchString(word)
}

// Format is the inverse of Expand. It uses the largest unit that is exact, and none if that is the setting's own.
func Format(key, value string) string {
	d, base := unitOf(key)
	n, err := strconv.ParseInt(value, 10, 64)
	if d == nil || err != nil || n <= 0 {
		return value
	}
	for _, u := range d.units {
		if ratio := u.size / base.size; ratio > 1 && n%ratio == 0 {
			return strconv.FormatInt(n/ratio, 10) + u.name
		}
	}
	return value
}

var (
	mention = regexp.MustCompile(`([a-z]+[._][a-z._]+)(=\d[\w.]*| from "[^"]*" to "[^"]*"| differs: .*| -?[\d.]+ -> -?[\d.]+)`)
	number  = regexp.MustCompile(`on [\d,]+|-?\w+(\.\w+)?`) // node ids match with their "on", so Format leaves them
)

// InMessage applies Format to `key=1`, `key from "1" to "2"`, `key 1 -> 2` and `key differs: "1" on 3`.
// Messages are composed with numbers, often by a broker, because scripts read them too.
func InMessage(text string) string {
	return mention.ReplaceAllStringFunc(text, func(found string) string {
		match := mention.FindStringSubmatch(found)
		key, values := match[1], match[2]
		return key + number.ReplaceAllStringFunc(values, func(value string) string { return Format(key, value) })
	})
}
