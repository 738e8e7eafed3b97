package statetable

import (
	"strings"
	"testing"
)

var example = Table{
	Title: "A lost write", When: "#", Columns: []string{"a", "b"}, Legend: "x is a record.",
	Rows: []Row{
		{When: "1", Step: "a appends <x>", State: []string{"leader\nx", "follower"}},
		{When: "2", Step: "a loses power before it has sent the record to any of its followers", Kind: Fault, State: []string{"down", "follower"}},
		{When: "3", Step: "b leads", Kind: Violation, State: []string{"down", "leader"}},
	},
}

func TestText(t *testing.T) {
	const want = `A lost write
   #  step                                                a       b
   1  a appends <x>                                       leader  follower
                                                          x
*  2  a loses power before it has sent the record to any  down    "
      of its followers
!  3  b leads                                             down    leader
x is a record. A " is unchanged, * marks a fault and ! the violation.
`
	if got := example.Text(); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestHTML(t *testing.T) {
	got := example.HTML()
	for _, want := range []string{"a appends &lt;x&gt;", `<td class="changed">down<td class="same">follower`, `<tr class="violation">`} {
		if !strings.Contains(got, want) {
			t.Errorf("%s is missing from\n%s", want, got)
		}
	}
}
