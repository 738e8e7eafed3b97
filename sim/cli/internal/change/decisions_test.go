package change

import (
	"strings"
	"testing"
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
	write(t, "broker/partition/replica/a.go", replica)
	write(t, "broker/partition/replica/sample.go", "package replica\nfunc sample() { println() }\n")
	write(t, "core/a.go", strings.NewReplacer("package core", `package core; import "`+module+`broker/partition/replica"`,
		"// here", "new(replica.Log).Elect(n, nil)", "n++", "n += 1").Replace(core))
	write(t, "cmd/pawlsim/fault.go", "package main\nfunc inject() { println() }\n")
	var got strings.Builder
	measure(t).UnreachedDecisions().Write(&got)
	const want = `core/a.go:7: F: not reached
broker/partition/replica/a.go:7: Log.Elect: never true: n > 5 (3 more at 14, 16, 23)
broker/partition/replica/a.go:28: truncate: not reached
broker/partition/replica/a.go:31: resign: not reached
broker/partition/replica/sample.go:2: sample: not reached
`
	if got.String() != want {
		t.Errorf("got\n%swant\n%s", &got, want)
	}
}
