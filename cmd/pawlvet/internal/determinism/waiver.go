package determinism

import (
	"go/token"
	"strings"

	"golang.org/x/tools/go/analysis"
)

// waiver is a comment that suppresses the findings of one determinism rule and gives the reason. Its form is
// "//pawl:RULE reason" or "//pawl:allow RULE reason".
type waiver struct {
	pos    token.Pos
	rule   string
	reason string
	used   bool
}

// waivers is indexed by file and line. A waiver covers its own line and the line after its
// comment group.
type waivers map[string]map[int][]*waiver

func collectWaivers(pass *analysis.Pass) waivers {
	found := waivers{}
	for _, f := range pass.Files {
		for _, group := range f.Comments {
			for _, c := range group.List {
				w := parseWaiver(c.Text)
				if w == nil {
					continue
				}
				w.pos = c.Pos()
				position := pass.Fset.Position(c.Pos())
				if strings.HasSuffix(position.Filename, "_test.go") {
					continue
				}
				if found[position.Filename] == nil {
					found[position.Filename] = map[int][]*waiver{}
				}
				lineAfter := pass.Fset.Position(group.End()).Line + 1
				for _, line := range []int{position.Line, lineAfter} {
					found[position.Filename][line] = append(found[position.Filename][line], w)
				}
			}
		}
	}
	return found
}

// parseWaiver returns nil if the comment is not a waiver.
func parseWaiver(comment string) *waiver {
	text, ok := strings.CutPrefix(comment, "//pawl:")
	if !ok {
		return nil
	}
	rule, reason, _ := strings.Cut(text, " ")
	if rule == "allow" {
		rule, reason, _ = strings.Cut(strings.TrimSpace(reason), " ")
	}
	// Strip analysistest's expectation, which shares the comment.
	reason, _, _ = strings.Cut(reason, "// want")
	return &waiver{rule: rule, reason: strings.TrimSpace(reason)}
}

// waive reports whether a waiver of the rule covers the position, and marks it as used.
func (ws waivers) waive(at token.Position, rule string) bool {
	for _, w := range ws[at.Filename][at.Line] {
		if w.rule == rule {
			w.used = true
			return true
		}
	}
	return false
}

// reportInvalid reports the waivers that have no reason or are unused. It returns the
// total number of waivers.
func (ws waivers) reportInvalid(pass *analysis.Pass) int {
	seen := map[*waiver]bool{}
	for _, lines := range ws {
		for _, onLine := range lines {
			for _, w := range onLine {
				switch {
				case seen[w]:
				case w.reason == "":
					pass.Reportf(w.pos, "//pawl:%s without a reason: say why it is safe [waiver]", w.rule)
				case !w.used:
					pass.Reportf(w.pos, "//pawl:%s waives nothing here: remove it [waiver]", w.rule)
				}
				seen[w] = true
			}
		}
	}
	return len(seen)
}
