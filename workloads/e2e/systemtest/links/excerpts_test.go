package links

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// excerpt matches a block of Go code, and the link to its source that precedes it.
var excerpt = regexp.MustCompile("(?s)\\]\\(([^)]+\\.go)\\):\n\n```go\n(.*?)```")

func TestGoPackagesPageQuotesItsSources(t *testing.T) {
	readUnindented := func(name string) string {
		text, err := os.ReadFile(filepath.Join(*root, "docs/reference", name))
		if err != nil {
			t.Fatal(err)
		}
		return strings.ReplaceAll(string(text), "\t", "")
	}
	page := readUnindented("go-packages.md")
	excerpts := excerpt.FindAllStringSubmatch(page, -1)
	if packages := strings.Count(page, "\n## "); len(excerpts) != packages {
		t.Errorf("the page has %d examples with a source, want one for each of its %d packages", len(excerpts), packages)
	}
	for _, match := range excerpts {
		if source, code := match[1], match[2]; !strings.Contains(readUnindented(source), code) {
			t.Errorf("%s does not have this example:\n%s", source, code)
		}
	}
}
