package isoduration

import (
	"fmt"
	"testing"
)

func TestParseMillis(t *testing.T) {
	for s, want := range map[string]int64{"P1D": 86_400_000, "pt1h30m": 5_400_000, "PT0S": 0, "PT1.5S": 1500, "PT0,0019S": 1, "P2DT3S": 172_803_000} {
		if got, err := ParseMillis(s); got != want || err != nil {
			t.Errorf("ParseMillis(%q) = %d, %v; want %d", s, got, err, want)
		}
	}
	for _, s := range []string{"", "P", "PT", "P1DT", "1D", "P1H", "PT-1S", "-PT1S", "P1W", "PT1S1M", "P999999999999D", "PT99999999999999999999S"} {
		if got, err := ParseMillis(s); err == nil {
			t.Errorf("ParseMillis(%q) = %d, want an error", s, got)
		}
	}
}

func FuzzParseMillis(f *testing.F) {
	f.Add("P1DT2H3M4.567S")
	f.Fuzz(func(t *testing.T, s string) {
		millis, err := ParseMillis(s)
		if err != nil {
			return
		}
		if again, err := ParseMillis(fmt.Sprintf("PT%d.%03dS", millis/1000, millis%1000)); again != millis || err != nil {
			t.Errorf("%q is %d ms, which parses as %d, %v", s, millis, again, err)
		}
	})
}
