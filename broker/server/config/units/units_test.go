package units

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
)

var expansions = map[string]string{
	"retention.ms=7d":                          "604800000",
	"retention.ms=1d12h":                       "129600000",
	"retention.ms=010min":                      "600000",
	"retention.ms=-1":                          "-1",
	"retention.ms=-1ms":                        "-1ms",
	"retention.ms=1h30":                        "1h30",
	"retention.bytes=10GiB":                    "10737418240",
	"retention.bytes= 1.5 KiB":                 "1536",
	"log.retention.hours=2d":                   "48",
	"offsets.retention.minutes=1h":             "60",
	"producer_byte_rate=1MiB":                  "1048576",
	"producer_byte_rate=2e6":                   "2e6",
	"group.max.size=1KiB":                      "1KiB",
	"ssl.key.password=7d":                      "7d",
	"log.cleaner.io.max.bytes.per.second=1e6d": "1e6d",
}

func TestExpand(t *testing.T) {
	for setting, want := range expansions {
		key, value, _ := strings.Cut(setting, "=")
		if got, err := Expand(key, value); got != want {
			t.Errorf("%s: got %q, %v, want %s", setting, got, err, want)
		}
	}
	for setting, want := range map[string]string{
		"retention.ms=6M":            `"M" is ambiguous`,
		"retention.ms=1y":            `"y" is ambiguous`,
		"retention.bytes=10GB":       `"GB" is ambiguous`,
		"retention.bytes=10m":        `"m" is ambiguous`,
		"retention.bytes=7d":         `"d" is not valid here`,
		"retention.ms=1GiB":          `"GiB" is not valid here`,
		"log.retention.hours=30min":  "whole number of hours",
		"retention.bytes=8388608TiB": "too large",
	} {
		key, value, _ := strings.Cut(setting, "=")
		if _, err := Expand(key, value); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", setting, err, want)
		}
	}
}

func TestExpandKeepsWhatABrokerAccepts(t *testing.T) {
	for _, defs := range [][]*metadata.ConfigDef{metadata.BrokerConfigs(), metadata.TopicConfigs(), metadata.GroupConfigs()} {
		for _, def := range defs {
			for _, value := range []string{def.Default, "7d", "1KiB", "5f", "1e6", " 1"} {
				if got, err := Expand(def.Name, value); def.Validate(value) == nil && got != value {
					t.Errorf("%s=%s: got %q, %v", def.Name, value, got, err)
				}
			}
		}
	}
}

func TestInMessage(t *testing.T) {
	for text, want := range map[string]string{
		`retention.ms from "604800000" to "360000" in 1000`: `retention.ms from "7d" to "6min" in 1000`,
		`a.ms differs: "1000" on 1,2000, "60000" on 3000`:   `a.ms differs: "1s" on 1,2000, "1min" on 3000`,
		"retention.bytes -1 -> 2048":                        "retention.bytes -1 -> 2KiB",
		"segment.ms=1001 and segment.bytes=1048576.":        "segment.ms=1001 and segment.bytes=1MiB.",
		"producer_byte_rate=1024.5":                         "producer_byte_rate=1024.5",
		"producer_byte_rate 1024 -> 2048.5":                 "producer_byte_rate 1KiB -> 2048.5",
	} {
		if got := InMessage(text); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func FuzzExpand(f *testing.F) {
	for setting := range expansions {
		key, value, _ := strings.Cut(setting, "=")
		f.Add(key, value)
	}
	f.Add("retention.ms", "106752d") // beyond time.Duration
	f.Fuzz(func(t *testing.T, key, value string) {
		got, err := Expand(key, value)
		if err != nil || got == value {
			return
		}
		n, err := strconv.ParseUint(got, 10, 63)
		if err != nil {
			t.Fatal(err)
		}
		if again, err := Expand(key, Format(key, got)); again != got {
			t.Errorf("%s comes back as %q, %v", got, again, err)
		}
		d, err := ParseDuration(value)
		if err == nil && strings.HasSuffix(key, ".ms") && d.Round(time.Millisecond).Milliseconds() != int64(n) {
			t.Errorf("got %d ms as a setting, and %v as a flag", n, d)
		}
	})
}
