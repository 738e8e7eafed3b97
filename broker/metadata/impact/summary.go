package impact

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/internal/advice"
)

// maxExamples is how many of a list of like things are named.
const maxExamples = 5

// Note returns a remark without a Kind, for Summary. Its sentence names the subject.
func Note(subject, format string, args ...any) Effect {
	return Effect{Subject: subject, Reason: advice.Sprintf(format, args...)}
}

// Summary returns lines for a person to read. Unless the effects are few, those that differ only in their subjects and
// in numbers share a line, which has the first sentence and counts the others.
func Summary(effects []Effect) (lines []string) {
	type group struct {
		pattern string
		nth     int // keeps apart the effects on one subject
	}
	seen, perSubject, lineOf := map[Effect]bool{}, map[[2]string]int{}, map[group]int{}
	others := map[int][]string{}
	for _, e := range effects {
		if seen[e] {
			continue
		}
		seen[e] = true
		pattern := e.Pattern()
		own := [2]string{pattern, e.Subject}
		perSubject[own]++
		g := group{pattern, perSubject[own]}
		if i, ok := lineOf[g]; ok && len(effects) > maxExamples {
			others[i] = append(others[i], e.Subject)
		} else {
			lineOf[g], lines = len(lines), append(lines, e.String())
		}
	}
	if !slices.ContainsFunc(effects, func(e Effect) bool { return e.Subject != "" }) {
		return Abridge(lines)
	}
	for i := range lines {
		if len(others[i]) > 0 {
			lines[i] += " (likewise " + examples(others[i], maxExamples-1) + ")"
		}
	}
	return lines
}

// namePattern matches a word, a number, or the name of a topic, which has a suffix in the trash.
var namePattern = regexp.MustCompile(`[\w.-]+(@[\w-]+)?`)

// Pattern returns a text that like effects share: their sentence without its subject and numbers.
func (e Effect) Pattern() string {
	subject := namePattern.FindAllString(e.Subject, -1)
	return namePattern.ReplaceAllStringFunc(e.String(), func(word string) string {
		formerName, _, _ := strings.Cut(word, "@")
		isNumber := strings.Trim(word, "-0123456789") == ""
		if isNumber || slices.Contains(subject, word) || slices.Contains(subject, formerName) {
			return ""
		}
		return word
	})
}

func examples(names []string, limit int) string {
	if len(names) <= limit {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:limit], ", "), len(names)-limit)
}

// Abridge is Summary for sentences whose subjects are unknown. It keeps the first few.
func Abridge(sentences []string) []string {
	if len(sentences) <= maxExamples+1 {
		return sentences
	}
	return append(sentences[:maxExamples:maxExamples], fmt.Sprintf("and %d more", len(sentences)-maxExamples))
}
