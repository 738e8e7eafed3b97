package advice

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
)

func TestOnlyTheFormatMakesStepsAndCommands(t *testing.T) {
	first := New("check %s", "a; if `b`")
	a := first.Join(New(", or run `pawl x %d`", 1).Or("then wait")).Or("to end it, run `pawl y`")
	want := []string{"check a; if `b`, or run PAWL X 1", "then wait", "to end it, run PAWL Y"}
	if got := a.Lines(strings.ToUpper); !slices.Equal(got, want) {
		t.Errorf("the steps are %q, want %q", got, want)
	}
	if got := a.String(); got != "check a; if `b`, or run pawl x 1; then wait; to end it, run pawl y" {
		t.Errorf("the sentence is %q", got)
	}
	if got := first.Join(nil).String(); got != "check a; if `b`" {
		t.Errorf("the first advice has become %q", got)
	}
}

func TestCommandsQuoteTheirNames(t *testing.T) {
	for want, got := range map[string]string{
		"a b: run pawl x 'a b' 2 --to a,b":      Sprintf("%s: run `pawl x %[1]s %d --to %s`", "a b", 2, "a,b"),
		"pawl x --to 3 -- -a 0, 1.5% of it":     Sprintf("`pawl x %s 0 --to %d`, %.1f%% of it", "-a", 3, 1.5),
		"pawl x t --set 'k=a b' --set 'k=%d;'":  Sprintf("`pawl x %s %s --set k=%s`", "t", []string{"--set", "k=a b"}, "%d;"),
		`pawl x $'a\n\047' $'a\\0b' '' '=a' a=`: Sprintf("`pawl x %s %s %s %s %s`", "a\n'", "a\x00b", "", "=a", "a="),
		`pawl x $'\037 ~\177\134' $'\377'`:      Sprintf("`pawl x %s %s`", "\x1f ~\x7f\\", "\xff"),
	} {
		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	if err := Errorf("%w; run `pawl x %s`", io.EOF, "a"); !errors.Is(err, io.EOF) || err.Error() != "EOF; run pawl x a" {
		t.Errorf("got %v", err)
	}
}
