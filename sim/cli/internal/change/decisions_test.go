package change

import (
	"strings"
	"testing"
	"testing/fstest"
)

const replica = `package replica
type Log struct{}
func (*Log) Elect(n int, err error) error {
	if err != nil {
		return err
	}
	if n > 5 && n < 9 {
		n++
		if n == 7 {
			n++
		}
	}
	switch n {
	case 3:
		n++
	case 4:
	}
	switch {
	case err != nil:
		return err
	}
	if err != nil {
		truncate()
	}
	return nil
}
func truncate() {
	println()
	println()
}
func resign() { println() }
`

func TestUnreachedDecisions(t *testing.T) {
	enterRepository(t)
	write(t, "broker/replica/a.go", replica)
	write(t, "broker/replica/sample.go", "package replica\nfunc sample() { println() }\n")
	write(t, "core/a.go", strings.NewReplacer("package core", `package core; import "`+module+`broker/replica"`,
		"// here", "new(replica.Log).Elect(n, nil)", "n++", "n += 1").Replace(core))
	write(t, "cmd/pawlsim/fault.go", "package main\nfunc inject() { println() }\n")
	var got strings.Builder
	blocking, others := measure(t).UnreachedDecisions().Split()
	blocking.Write(&got)
	got.WriteString("others:\n")
	others.Write(&got)
	const want = `broker/replica/a.go:7: Log.Elect: never true: n > 5 (3 more at 14, 16, 23)
broker/replica/a.go:28: truncate: not reached
broker/replica/a.go:31: resign: not reached
others:
core/a.go:7: F: not reached
broker/replica/sample.go:2: sample: not reached
`
	if got.String() != want {
		t.Errorf("got\n%swant\n%s", &got, want)
	}
}

func parseAccepted(text string) (Accepted, error) {
	c := Change{Points: []Point{{Position: "a.go:7", Function: "F"}}}
	return c.ParseAccepted(text, fstest.MapFS{"p/a_test.go": {Data: []byte("package p\nfunc TestFull() {}\nfunc helper() {}")}})
}

func TestAcceptedLineIsRejected(t *testing.T) {
	for line, want := range map[string]string{
		"a.go:F p:TestFull":     "REASON",
		"a.go:G p:TestFull why": "not a changed function",
		"a.go:F p:TestF why":    "no test",
		"a.go:F q:TestFull why": "no test",
		"a.go:F p:helper why":   "no test",
	} {
		if _, err := parseAccepted(line); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", line, err, want)
		}
	}
}

func TestAcceptedFileFromWindows(t *testing.T) {
	if accepted, err := parseAccepted("\ufeff# comment\ra.go:F p:TestFull a reason\r\n"); err != nil || !accepted["a.go:F"] {
		t.Errorf("got %v, %v", accepted, err)
	}
}

func FuzzParseAccepted(f *testing.F) {
	f.Add("# comment\n\na.go:F p:TestFull a reason\n")
	f.Fuzz(func(t *testing.T, text string) {
		ascii := strings.ReplaceAll(text, "\x00", "") // of UTF-16
		if accepted, _ := parseAccepted(text); len(accepted) > 0 && !strings.Contains(ascii, ":TestFull") {
			t.Errorf("accepted %v without a test", accepted)
		}
	})
}
