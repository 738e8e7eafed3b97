package debugcmd

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
)

func TestPartialAndOmittedPartsAreReported(t *testing.T) {
	failsLate := func(a *cli.App) *cobra.Command {
		return &cobra.Command{SilenceErrors: true, SilenceUsage: true, RunE: func(*cobra.Command, []string) error {
			fmt.Fprint(a.Out, "[]")
			return errors.New("a node is down")
		}}
	}
	var out strings.Builder
	app := cli.New(nil, &out, &out, nil)
	parts := describeEach("topics", "describe", strings.Fields(strings.Repeat("t ", maxDescribed+3)))
	collector{app, failsLate}.run(t.Context(), parts)
	if err := report(app, "b.zip", parts); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"could not gather all of topics/001-t.json", "could not gather topics/ (3 more)"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("want %q in:\n%s", want, &out)
		}
	}
}

func TestURLsLoseTheirCredentials(t *testing.T) {
	printsURLs := func(a *cli.App) *cobra.Command {
		return &cobra.Command{Run: func(*cobra.Command, []string) {
			fmt.Fprint(a.Out, `["https://u:s@cret@idp/keys?a=1\u0026key=secret","Get \"http://h?secret\"","a@b?"]`)
		}}
	}
	p := newPart("a.json", "config")
	collector{cli.New(nil, nil, nil, nil), printsURLs}.run(t.Context(), []*part{p})
	if want := `["https://idp/keys","Get \"http://h\"","a@b?"]`; string(p.content) != want {
		t.Errorf("got %s, want %s", p.content, want)
	}
}
