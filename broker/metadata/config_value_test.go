package metadata

import (
	"strconv"
	"strings"
	"testing"
)

func TestDoublesArePrintedAsInJava(t *testing.T) {
	for value, want := range map[string]string{
		"0": "0.0", "1": "1.0", "+.5d": "0.5", "00.250": "0.25", "1e-3": "0.001", "0.0001": "1.0E-4", "-12e2": "-1200.0",
		"9999999": "9999999.0", "10000000": "1.0E7", "1.7976931348623157E308": "1.7976931348623157E308",
	} {
		if got := DoubleConfig.canonical(value); got != want {
			t.Errorf("%s is printed as %s, want %s", value, got, want)
		}
	}
}

func FuzzDecimalKeepsItsValue(f *testing.F) {
	f.Add("-012.50e-7")
	f.Fuzz(func(t *testing.T, value string) {
		d, ok := parseDecimal(value)
		want, err := strconv.ParseFloat(strings.TrimRight(value, "dDfF"), 64)
		if got, _ := strconv.ParseFloat(d.String(), 64); ok && err == nil && got != want {
			t.Errorf("%q is printed as %s", value, d)
		}
	})
}
