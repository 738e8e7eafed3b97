package cli

import (
	"strings"
	"testing"
)

func TestSpellingsOfRpkAndKcat(t *testing.T) {
	p := cluster(t)
	p.line("topic create t -p 2 -r 1 -c retention.ms=1d")
	p.line("topic create u --replicas 1")
	p.line("topic alter-config u --set retention.ms=2d")
	p.expect("topic config t", "retention.ms 86400000 dynamic")
	p.expect("topic config u", "retention.ms 172800000 dynamic")
	p.ok("a\nb\nc\n", strings.Fields("topic produce t -p 1 -k k -H h=v -z gzip")...)
	p.ok("d\n", "produce", "u", "--key", "-key") // a value that looks like a flag
	elsewhere := pawl{t, "127.0.0.1:1"}
	for line, want := range map[string]string{
		"topic consume t -p 1 -o 1 -n 1 -f %p:%k:%v:%h": "1:k:b:h=v",
		"topic consume t --partitions 1 --num 2":        "a\nb\n",
		"consume t -o beginning -c1":                    "a\n",
		"consume t -e":                                  "a\nb\nc\n",
		"consume u -g readers -n 1 -f %k":               "-key",
	} {
		if got := elsewhere.ok("", strings.Fields(line+" -b "+p.brokers)...); got != want {
			t.Errorf("pawl %s prints %q, want %q", line, got, want)
		}
	}
}

func TestErrorsNamePawlsSpelling(t *testing.T) {
	p := pawl{t, "127.0.0.1:1"}
	for line, want := range map[string]string{
		"consume -t orders":              "give TOPIC as an argument",
		"topic create --topic t":         "give NAME as an argument",
		"topic add-partitions t --num 2": "give N as an argument",
		"consume t -G g":                 "did you mean --group?",
		"consume t --offset 1":           "did you mean --from?",
		"produce t -K:":                  "did you mean --key-separator?",
		"topic trim-prefix t -o 5":       "did you mean --before?",
		"group seek g --topics t":        "did you mean --topic?",
		"topic list -G g":                "in -G; see",
		"produce t -key=a":               "write --key with two dashes",
		"consume t -follow":              "write --follow with two dashes",
		"topic create t -config=a=b,c":   "write --config with two dashes",
	} {
		p.refused(ExitUsage, want, strings.Fields(line)...)
	}
}
