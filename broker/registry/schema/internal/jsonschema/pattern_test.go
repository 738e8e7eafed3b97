package jsonschema

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode"

	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/broker/registry/schema"
)

func TestPatternsOfGenerators(t *testing.T) {
	var file struct {
		Strings  []string
		Patterns []struct{ Source, Pattern, Matches string }
	}
	text, err := os.ReadFile("testdata/generated_patterns.json")
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(text, &file); err != nil || len(file.Patterns) == 0 {
		t.Fatalf("%d patterns: %v", len(file.Patterns), err)
	}
	for _, p := range file.Patterns {
		quoted, _ := json.Marshal(p.Pattern)
		s := mustParse(t, `{'pattern':`+strings.ReplaceAll(string(quoted), "'", `\u0027`)+`}`)
		for i, value := range file.Strings {
			payload, _ := json.Marshal(value)
			err := s.Validate(payload)
			isMismatch := err != nil && strings.Contains(err.Error(), "does not match")
			if want := p.Matches[i] == '1'; want && err != nil || !want && !isMismatch {
				t.Errorf("%s with %q: got %v, want a match: %v", p.Source, value, err, want)
				break
			}
		}
	}
}

func compiledPattern(text string) *pattern {
	p, _ := (&patternCache{byText: map[string]*pattern{}}).compile(text)
	return p
}

func TestPatternsMeanWhatTheyDoInECMAScript(t *testing.T) {
	for _, c := range []struct{ pattern, match, mismatch string }{
		{`^\s$`, "\u00a0", "\u0085"},
		{`^\S+$`, "a\u200b", "a\u00a0b"},
		{`^[\p{L}\s]+$`, "山田\u3000太郎", "a1"},
		{`^[\s-a]+$`, "-\ufeffa", "b"},
		{`^[^\S\n]$`, "\u2003", "\n"},
		{`^(?!\s)[\s\S]+$`, "a\u00a0", "\u00a0a"},
		{`^\\s$`, `\s`, `\ `},
		{`^\ud83d\ude00$`, "😀", "😁"},
		{`^[\uD83D\uDE00-\u{1f602}]$`, "😁", "😃"},
		{`^[^]$`, "\n", ""},
		{`^[^]*[a-z]$`, "]\na", "1"},
		{`^[^][^]\s$`, "]]\v", "]] x"},
		// These are not ECMAScript, and keep their meaning in RE2.
		{`^[^]]$`, "a", "]"},
		{`^[^][]$`, "a", "["},
		{`^\Q\s\E$`, `\s`, " "},
		{`(?i)^a\sb$`, "A B", "ab"},
		{`(?i)^\S[\S]$`, "\u00a0\u00a0", "a "},
	} {
		p := compiledPattern(c.pattern)
		if p == nil || !p.MatchString(c.match) || p.MatchString(c.mismatch) {
			t.Errorf("%s must match %q and not %q", c.pattern, c.match, c.mismatch)
		}
	}
}

func TestSpaceClassesAreComplements(t *testing.T) {
	space, nonSpace := compiledPattern(`[\s]`), compiledPattern(`[\S]`)
	for r := range rune(0x10100) {
		want := unicode.Is(unicode.Z, r) || strings.ContainsRune("\t\n\v\f\r\ufeff", r)
		if space.MatchString(string(r)) != want || nonSpace.MatchString(string(r)) == want {
			t.Errorf("%U: want a space: %v", r, want)
		}
	}
}

// model is an expression, and the positions at which its matches from a position end.
type model struct {
	text string
	ends func(s string, from int) []int
}

func drawModel(t *rapid.T, depth int) model {
	when := func(holds bool, end int) []int {
		if holds {
			return []int{end}
		}
		return nil
	}
	if depth == 0 || rapid.IntRange(0, 4).Draw(t, "leaf") == 0 {
		text := rapid.SampledFrom([]string{"a", "b", ".", "^", "$", "", `[(?=a]`, `\(?!`}).Draw(t, "atom")
		atom := regexp.MustCompile("^(?:" + text + ")")
		return model{text, func(s string, from int) []int {
			found := atom.FindStringIndex(s[from:])
			return when(found != nil && (text != "^" || from == 0), from+len(atom.FindString(s[from:])))
		}}
	}
	a := drawModel(t, depth-1)
	switch op := rapid.SampledFrom([]string{"=", "!", "|", "*", "{2}", "", "", ""}).Draw(t, "op"); op {
	case "=", "!":
		return model{"(?" + op + a.text + ")", func(s string, from int) []int { return when(len(a.ends(s, from)) > 0 == (op == "="), from) }}
	case "*":
		return model{"(" + a.text + ")*", func(s string, from int) []int {
			ends := []int{from}
			for i := 0; i < len(ends); i++ {
				ends = append(ends, slices.DeleteFunc(a.ends(s, ends[i]), func(end int) bool { return slices.Contains(ends, end) })...)
			}
			return ends
		}}
	case "|":
		b := drawModel(t, depth-1)
		return model{"(?:" + a.text + "|" + b.text + ")", func(s string, from int) []int { return append(a.ends(s, from), b.ends(s, from)...) }}
	default:
		b, text := a, "(?:"+a.text+"){2}"
		if op == "" {
			b = drawModel(t, depth-1)
			text = a.text + b.text
		}
		return model{text, func(s string, from int) (ends []int) {
			for _, middle := range a.ends(s, from) {
				ends = append(ends, b.ends(s, middle)...)
			}
			slices.Sort(ends)
			return slices.Compact(ends)
		}}
	}
}

func TestLookaheadAgreesWithBacktracking(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := drawModel(t, 5)
		p := compiledPattern(m.text)
		for _, s := range rapid.SliceOfN(rapid.StringOfN(rapid.SampledFrom([]rune("aab!")), 0, 6, -1), 10, 10).Draw(t, "strings") {
			want := false
			for from := range len(s) + 1 {
				want = want || len(m.ends(s, from)) > 0
			}
			if got := p.MatchString(s); got != want {
				t.Fatalf("%s with %q: got %v, want %v", m.text, s, got, want)
			}
		}
	})
}

func TestLookaheadIsBounded(t *testing.T) {
	long := []byte(`"` + strings.Repeat("a", 100_000) + `"`)
	// A backtracking matcher needs exponential time for the first, and quadratic time for the second.
	for _, text := range []string{`^(?=(a+)+b)`, `(?=a*b)`} {
		wantError(t, mustParse(t, `{'pattern':'`+text+`'}`).Validate(long), schema.ErrMismatch, "match")
	}
	wantError(t, mustParse(t, `{'pattern':'(?=[ab]{900}c)'}`).Validate(long), schema.ErrMismatch, "work limit")
}

func TestLookaheadInvalidatesNoSchema(t *testing.T) {
	for _, text := range []string{`{'pattern':'(?=a'}`, `{'pattern':'(?=a)[b'}`, `{'allOf':[` + repeat(200, `{'pattern':'(?!$I)x{1000}'}`) + `]}`} {
		wantError(t, mustParse(t, text).Validate([]byte(`""`)), schema.ErrMismatch, "cannot be checked")
	}
}

func TestNamedGroupIsNotTakenForALookahead(t *testing.T) {
	for _, name := range []string{positiveGroup, negativeGroup} {
		s := mustParse(t, `{'pattern':'(?<`+name+`>a)(?!b)'}`)
		wantError(t, s.Validate([]byte(`"ab"`)), schema.ErrMismatch, "cannot be checked")
	}
}

// FuzzPattern compares a pattern with itself in a lookahead, and Go's matcher thereby with extendedRegexp.
func FuzzPattern(f *testing.F) {
	for _, text := range []string{`^(?!^[-+.]*$)\d*\.?\d*$`, `(?i)\bk[]a(?=]+`, `[^\p{Emoji_Component}]\Q(?=\E`, `(?m)^(a|ab)*?$`} {
		f.Add(text, "1.5 K]\né")
	}
	f.Fuzz(func(t *testing.T, text, s string) {
		plain, wrapped := compiledPattern(text), compiledPattern(fmt.Sprintf("(?=%s)", text))
		if plain == nil || plain.compiled == nil || wrapped == nil || wrapped.compiled == nil {
			return
		}
		if want, got := plain.MatchString(s), wrapped.MatchString(s); got != want {
			t.Fatalf("%q with %q: got %v in a lookahead, and %v alone", text, s, got, want)
		}
	})
}
