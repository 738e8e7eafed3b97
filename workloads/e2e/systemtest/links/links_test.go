// Package links tests the links between the Markdown pages of the source tree or of a release archive.
package links

import (
	"flag"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

var root = flag.String("root", "../../../..", "the source tree, or an unpacked archive")

var (
	codeBlock   = regexp.MustCompile("(?s)```.*?```")
	localLink   = regexp.MustCompile(`\]\(([^):\s]+)\)`)
	anyTarget   = regexp.MustCompile(`\]\([^)]*\)`)
	heading     = regexp.MustCompile(`(?m)^#+ (.*)`)
	notInAnchor = regexp.MustCompile(`[^\pL\pN_ -]`)
	pageInText  = regexp.MustCompile(`docs/[a-z/-]+\.md(#[a-z-]+)?`)
)

// exists reports whether a file exists and, unless anchor is empty, has such a heading.
func exists(tree fs.FS, file, anchor string) bool {
	if anchor == "" {
		_, err := fs.Stat(tree, file)
		return err == nil
	}
	page, _ := fs.ReadFile(tree, file) // a missing page has no headings
	return slices.ContainsFunc(heading.FindAllSubmatch(codeBlock.ReplaceAll(page, nil), -1), func(match [][]byte) bool {
		title := notInAnchor.ReplaceAll(anyTarget.ReplaceAll(match[1], nil), nil)
		return strings.ReplaceAll(strings.ToLower(string(title)), " ", "-") == anchor
	})
}

// deadLinks checks the links of pages, and the pages that messages, comments and shipped configurations name.
func deadLinks(t *testing.T, tree fs.FS) (dead []string) {
	err := fs.WalkDir(tree, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && slices.Contains([]string{".git", "bin", "dist", "node_modules", "pawl-data", "pawl-dev"}, entry.Name()) {
			return fs.SkipDir
		}
		if !slices.Contains([]string{".md", ".go", ".js", ".properties", ".service", ".yaml", ".yml"}, path.Ext(name)) {
			return nil
		}
		text, err := fs.ReadFile(tree, name)
		for _, link := range pageInText.FindAllString(string(text), -1) {
			if file, anchor, _ := strings.Cut(link, "#"); path.Ext(name) != ".md" && !exists(tree, file, anchor) {
				dead = append(dead, name+": "+link)
			}
		}
		if path.Ext(name) != ".md" {
			return err
		}
		for _, match := range localLink.FindAllStringSubmatch(codeBlock.ReplaceAllString(string(text), ""), -1) {
			file, anchor, _ := strings.Cut(match[1], "#")
			if file == "" {
				file = entry.Name()
			}
			if !exists(tree, path.Join(path.Dir(name), file), anchor) {
				dead = append(dead, name+": "+match[1])
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return dead
}

func TestLinks(t *testing.T) {
	tree := os.DirFS(*root)
	if !exists(tree, "README.md", "pawl") {
		t.Fatalf("%s does not have pawl's README", *root)
	}
	for _, link := range deadLinks(t, tree) {
		t.Errorf("dead link in %s", link)
	}
}

func TestDeadLinksAreFound(t *testing.T) {
	const missing = "docs/" + "c.md" // in two parts, since TestLinks reads this file
	dead := deadLinks(t, fstest.MapFS{
		"a.go":     {Data: []byte("// See " + missing)},
		"a.md":     {Data: []byte("# Kafka's `acks`\n```sh\n# comment\n```\n[](#kafkas-acks) [](#comment) [](dir) [](https://example.com)")},
		"dir/b.md": {Data: []byte("[](../a.md#kafkas-acks) [](a.md)")},
	})
	if want := []string{"a.go: " + missing, "a.md: #comment", "dir/b.md: a.md"}; !slices.Equal(dead, want) {
		t.Fatalf("got %q, want %q", dead, want)
	}
}
