package change

import (
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/textfile"
)

// Accepted is the set of the functions whose decisions need no run, each as FILE:FUNCTION.
type Accepted map[string]bool

// Has reports whether a point is in such a function.
func (a Accepted) Has(p Point) bool { return a[p.owner()] }

// ParseAccepted reads the lines of sim/unreached.txt. Each must name a changed function, and a test in the source tree.
func (c *Change) ParseAccepted(text string, source fs.FS) (Accepted, error) {
	normalized, err := textfile.Normalize([]byte(text))
	if err != nil {
		return nil, err
	}
	accepted := Accepted{}
	for i, line := range strings.Split(string(normalized), "\n") {
		switch words := strings.Fields(line); {
		case len(words) == 0 || strings.HasPrefix(words[0], "#"):
		case len(words) < 3:
			return nil, fmt.Errorf("line %d: want FILE:FUNCTION DIRECTORY:TEST REASON", i+1)
		case !slices.ContainsFunc(c.Points, func(p Point) bool { return p.owner() == words[0] }):
			return nil, fmt.Errorf("line %d: %s is not a changed function; correct or remove the line", i+1, words[0])
		case !hasTest(source, words[1]):
			return nil, fmt.Errorf("line %d: there is no test %s", i+1, words[1])
		default:
			accepted[words[0]] = true
		}
	}
	return accepted, nil
}

func hasTest(source fs.FS, name string) bool {
	dir, test, _ := strings.Cut(name, ":")
	files, _ := fs.Glob(source, path.Join(dir, "*_test.go"))
	return strings.HasPrefix(test, "Test") && slices.ContainsFunc(files, func(file string) bool {
		text, _ := fs.ReadFile(source, file)
		return strings.Contains(string(text), "\nfunc "+test+"(")
	})
}
