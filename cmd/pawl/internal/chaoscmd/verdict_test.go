package chaoscmd

import (
	"fmt"
	"slices"
	"testing"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"
	"pgregory.net/rapid"
)

// TestVerdictOfGeneratedPrograms draws flags, an input with repeats, and a program that redelivers records and may
// have one bug. Unless the input is refused, the verdict must say whether the bug breaks the expectation.
func TestVerdictOfGeneratedPrograms(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		pick := func(label string, choices ...string) string { return rapid.SampledFrom(choices).Draw(t, label) }
		var o options
		o.register(pflag.NewFlagSet("", pflag.ContinueOnError))
		err := o.flags.Parse([]string{"--expect", pick("expect", atLeastOnce, exactlyOnce), "--output", pick("output", "a", "a,b"),
			"--match", pick("match", "", "key", "value", "json:id", "header:id"), "--ordered=" + pick("ordered", "false", "true")})
		if o.matcher, _ = parseMatcher(o.match); err != nil {
			t.Fatal(err)
		}
		var input []*kgo.Record
		check := o.recordChecker()
		for i := range rapid.IntRange(4, 8).Draw(t, "records") {
			r := generate(i - rapid.SampledFrom([]int{0, 0, 0, 0, 0, 0, 0, 0, 0, 1}).Draw(t, "repeat") + 1)
			if rapid.IntRange(0, 2).Draw(t, "shared key") == 0 {
				r.Key = []byte("shared")
			}
			if input = append(input, r); check(r, fmt.Sprint(i)) != nil {
				input = input[:len(input)-1]
			}
		}

		// written lists positions of the input, in the order of one output.
		var written []int
		for i := range input {
			written = append(written, i)
		}
		position := rapid.IntRange(0, len(input)-1)
		bug, victim, violates := pick("bug", "none", "loss", "duplicate", "loss and duplicate", "reordering"), position.Draw(t, "victim"), false
		switch other := position.Draw(t, "other"); bug {
		case "loss":
			written, violates = slices.Delete(written, victim, victim+1), true
		case "duplicate":
			written, violates = append(written, victim), o.expect == exactlyOnce
		case "loss and duplicate":
			written = append(slices.Delete(written, victim, victim+1), other)
			if violates = !isEqual(input[victim], input[other]); !violates && o.ordered {
				t.Skip("it is a reordering")
			}
		case "reordering":
			written = append(slices.Delete(written, victim, victim+1), victim)
			violates = o.ordered && slices.ContainsFunc(input[victim+1:], func(r *kgo.Record) bool { return string(r.Key) == string(input[victim].Key) })
		}
		if o.expect == atLeastOnce && len(written) > 0 {
			written = append(written, written[rapid.IntRange(0, len(written)-1).Draw(t, "redelivery"):]...)
		}

		var output []*kgo.Record
		write := func(topic string, r *kgo.Record) {
			output = append(output, &kgo.Record{Topic: topic, Key: r.Key, Value: r.Value, Headers: r.Headers})
		}
		fansOut := len(o.outputs) > 1 && len(input) > 1 && rapid.Bool().Draw(t, "fan-out")
		for _, i := range written {
			topic := "a"
			if len(o.outputs) > 1 && !fansOut && len(input[i].Key) == len("shared") {
				topic = "b"
			}
			write(topic, input[i])
		}
		if fansOut {
			for _, r := range input {
				write("b", r)
			}
		}
		if problems := o.compare(&findings{expected: input, output: output}, func(*kgo.Record) bool { return true }).problems; (len(problems) > 0) != violates {
			t.Fatalf("a program with the bug %q wrote %v and has the problems %v", bug, written, problems)
		}
	})
}

func TestVerdictOfSeveralOutputs(t *testing.T) {
	const records = 8
	for name, test := range map[string]struct {
		flag, a, b          string // a and b list positions of the input
		violates, ambiguous bool
	}{
		"a router":                    {"--ordered", "1357", "0246", false, false},
		"a router that reorders":      {"--ordered", "1375", "0246", true, false},
		"a fan-out that loses most":   {"--ordered", "01234567", "0", false, true},
		"a fan-out that loses all":    {"--ordered", "01234567", "", false, true},
		"the same, as advised":        {"--fan-out", "01234567", "0", true, false},
		"a router that says it is so": {"--fan-out=false", "01234567", "0", false, false},
	} {
		var o options
		o.register(pflag.NewFlagSet("", pflag.ContinueOnError))
		if err := o.flags.Parse([]string{"--output", "a,b", test.flag}); err != nil {
			t.Fatal(err)
		}
		o.matcher, _ = parseMatcher("")
		record := func(topic string, position byte) *kgo.Record {
			return &kgo.Record{Topic: topic, Key: []byte("k"), Value: []byte{position}}
		}
		var input, output []*kgo.Record
		for i := range byte(records) {
			input = append(input, record("in", '0'+i))
		}
		for _, position := range []byte(test.a) {
			output = append(output, record("a", position))
		}
		for _, position := range []byte(test.b) {
			output = append(output, record("b", position))
		}
		c := o.compare(&findings{expected: input, output: output}, func(*kgo.Record) bool { return true })
		if len(c.problems) > 0 != test.violates || c.ambiguous != nil != test.ambiguous {
			t.Errorf("%s: problems %v, error %v", name, c.problems, c.ambiguous)
		}
	}
}
