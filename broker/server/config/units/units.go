// Package units reads and writes durations and sizes such as 7d and 10GiB. Brokers accept only numbers, as Kafka
// does, so the commands and the console convert a value before they send it.
package units

import (
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"slices"
	"strings"
	"time"
)

type unit struct {
	name string
	size int64 // in milliseconds or bytes
}

// dimension is time or size.
type dimension struct {
	units     []unit // the largest first
	ambiguous *regexp.Regexp
	want      string
}

const (
	second = 1000
	minute = 60 * second
	hour   = 60 * minute
)

var (
	durations = &dimension{
		units:     []unit{{"d", 24 * hour}, {"h", hour}, {"min", minute}, {"s", second}, {"ms", 1}},
		ambiguous: regexp.MustCompile(`^(?i:m|mo|months?|y|years?)$`), // m is minutes or months
		want:      "ms, s, min, h or d",
	}
	sizes = &dimension{
		units:     []unit{{"TiB", 1 << 40}, {"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10}, {"B", 1}},
		ambiguous: regexp.MustCompile(`^(?i:[kmgt]b?|b)$`), // powers of 1000 or of 1024, bits or bytes
		want:      "B, KiB, MiB, GiB or TiB",
	}

	term     = regexp.MustCompile(`(\d{1,20}(?:\.\d{1,20})?) ?([a-zA-Z]{1,12})`)
	quantity = regexp.MustCompile(`^(?:` + term.String() + `){1,5}$`)
)

// ErrSyntax means that a text is not a number with a unit.
var ErrSyntax = errors.New("want a number with a unit")

// parse converts a text such as 1.5GiB or 1d12h to a count of base. It never rounds.
func (d *dimension) parse(text string, base unit) (int64, error) {
	if !quantity.MatchString(text) {
		return 0, ErrSyntax
	}
	sum := new(big.Rat)
	for _, match := range term.FindAllStringSubmatch(text, -1) {
		number, name := match[1], match[2]
		i := slices.IndexFunc(d.units, func(u unit) bool { return u.name == name })
		if i < 0 && d.ambiguous.MatchString(name) {
			return 0, fmt.Errorf("the unit %q is ambiguous: want %s", name, d.want)
		}
		if i < 0 {
			return 0, fmt.Errorf("the unit %q is not valid here: want %s", name, d.want)
		}
		n, _ := new(big.Rat).SetString(number) // term has checked it
		sum.Add(sum, n.Mul(n, big.NewRat(d.units[i].size, base.size)))
	}
	if !sum.IsInt() {
		return 0, fmt.Errorf("want a whole number of %s", base.name)
	}
	if !sum.Num().IsInt64() {
		return 0, errTooLarge
	}
	return sum.Num().Int64(), nil
}

var errTooLarge = errors.New("the value is too large")

// ParseSize converts a text such as 1.5GiB to bytes.
func ParseSize(text string) (int64, error) { return sizes.parse(text, unit{"bytes", 1}) }

// ParseDuration accepts days, and all that time.ParseDuration does.
func ParseDuration(text string) (time.Duration, error) {
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	millis, err := durations.parse(strings.TrimSpace(text), unit{"milliseconds", 1})
	d := time.Duration(millis) * time.Millisecond
	if d.Milliseconds() != millis {
		return 0, errTooLarge
	}
	return d, err
}
