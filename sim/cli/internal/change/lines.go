package change

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

// newName matches the line of a file's patch that has its new name.
var newName = regexp.MustCompile(`(?m)^\+\+\+ b/([^\t\n]+)`)

// Lines returns the numbers of the lines of code that differ from the commit base, for each changed Go file under root
// that is no test. Uncommitted and untracked files count. In a renamed file, only the edited lines count.
func Lines(root, base string) (map[string]map[int]bool, error) {
	revParse := exec.Command("git", "rev-parse", "--verify", "--end-of-options", base+"^{commit}")
	revParse.Dir = root
	commit, err := outputOf(revParse)
	if err != nil {
		return nil, fmt.Errorf("%q is not a commit: %w", base, err)
	}
	// Git finds renames only among the files of its index, so the untracked files are added to a temporary one.
	dir, err := os.MkdirTemp("", "pawlsim-index-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	var diff string
	for _, args := range [][]string{
		{"read-tree", "HEAD"},
		{"add", "--intent-to-add", "."},
		{
			"diff", "--find-renames", "-l0", "--no-color", "--no-ext-diff", "--relative", "--src-prefix=a/", "--dst-prefix=b/",
			"--unified=0", "--inter-hunk-context=0", strings.TrimSpace(commit), "--", "*.go", ":!*_test.go",
		},
	} {
		cmd := exec.Command("git", args...)
		cmd.Dir, cmd.Env = root, append(os.Environ(), "GIT_INDEX_FILE="+filepath.Join(dir, "index"))
		if diff, err = outputOf(cmd); err != nil {
			return nil, err
		}
	}
	lines := map[string]map[int]bool{}
	for patch := range strings.SplitSeq(diff, "\ndiff --git ") {
		name, changed := newName.FindStringSubmatch(patch), changedLines(patch+"\n")
		if name != nil && len(changed) > 0 {
			lines[name[1]] = changed
		}
	}
	return lines, nil
}
