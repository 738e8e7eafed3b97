package chaoscmd

import (
	"encoding/xml"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/faults"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/relay"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/timeline"
	"github.com/pawlbroker/pawl/internal/advice"
)

// writeReports writes the files of --junit and --out.
func writeReports(o *options, results []result) (err error) {
	title := "pawl chaos -- " + advice.Quote(o.program...)
	if o.junit != "" {
		err = writeJUnit(o.junit, title, results)
	}
	if o.html != "" {
		page := timeline.Page{Title: title}
		for _, res := range slices.Backward(results) { // a failed run is the last
			page.Sections = append(page.Sections, res.sections...)
		}
		err = errors.Join(err, page.WriteFile(o.html))
	}
	return err
}

type junitSuite struct {
	XMLName  xml.Name    `xml:"testsuite"`
	Name     string      `xml:"name,attr"`
	Tests    int         `xml:"tests,attr"`
	Failures int         `xml:"failures,attr"`
	Errors   int         `xml:"errors,attr"`
	Cases    []junitCase `xml:"testcase"`
}

type junitCase struct {
	Name    string        `xml:"name,attr"`
	Class   string        `xml:"classname,attr"`
	Seconds float64       `xml:"time,attr"`
	Failure *junitMessage `xml:"failure"`
	Error   *junitMessage `xml:"error"`
	Output  string        `xml:"system-out,omitempty"`
}

type junitMessage struct {
	Summary string `xml:"message,attr"`
	Details string `xml:",chardata"`
}

func writeJUnit(path, name string, results []result) error {
	suite := junitSuite{Name: name, Tests: len(results)}
	for _, res := range results {
		c := junitCase{Name: fmt.Sprint("seed ", res.Seed), Class: name, Seconds: float64(res.WallMillis) / 1000}
		switch message := (&junitMessage{res.Summary, res.details()}); res.Verdict {
		case verdictViolation:
			c.Failure = message
			suite.Failures++
		case verdictError:
			c.Error = message
			suite.Errors++
		default:
			c.Output = message.Details
		}
		suite.Cases = append(suite.Cases, c)
	}
	text, err := xml.MarshalIndent(suite, "", "  ")
	if err != nil {
		return err
	}
	return os.WriteFile(path, fmt.Appendf(nil, "%s%s\n", xml.Header, text), 0o666)
}

const legend = "Gray: a process. Blue: fetches and produces. Green: commits. Amber: faults, and requests that were held or failed.\n" +
	"Red: the requests in the explanation. Point at a mark for its details."

// drawRun draws the faults, and the requests of each instance.
func drawRun(res result, in *faults.Injector, evidence []relay.Request) []timeline.Section {
	rows := map[string][]timeline.Span{}
	for _, c := range in.Relay.Clients() {
		start, end := c.Lifetime()
		rows[instanceName(c)] = append(rows[instanceName(c)], timeline.Span{Start: start, End: end, Label: c.Name, Color: timeline.Gray})
	}
	// Marks that would cover each other are left out, which bounds the page.
	const maxMarksPerRow = 400
	resolution := in.Relay.Now() / maxMarksPerRow
	drawnUntil := map[string]time.Duration{} // by row and color
	for _, r := range in.Relay.History() {
		row, span := drawRequest(r)
		if key := row + string(span.Color); span.End >= drawnUntil[key] {
			rows[row], drawnUntil[key] = append(rows[row], span), span.End+resolution
		}
	}
	for _, r := range evidence {
		row, span := drawRequest(r)
		span.Color = timeline.Red
		rows[row] = append(rows[row], span)
	}
	chart := []timeline.Row{{Name: "faults"}}
	for _, f := range in.Injected {
		chart[0].Spans = append(chart[0].Spans, timeline.Span{Start: f.Start, End: f.End, Label: f.Name, Detail: f.Name + ": " + f.Effect, Color: timeline.Amber})
	}
	for _, name := range slices.Sorted(maps.Keys(rows)) {
		chart = append(chart, timeline.Row{Name: name, Spans: rows[name]})
	}
	return []timeline.Section{{Heading: res.headline(), Text: legend, Rows: chart}, {Heading: "Explanation", Text: res.details()}}
}

func drawRequest(r relay.Request) (row string, span timeline.Span) {
	span = timeline.Span{Start: r.Time, End: r.End, Detail: fmt.Sprintf("%.3fs %s %s", r.Time.Seconds(), r.Client.Name, &r)}
	switch r.Kind {
	case relay.Fetch:
		row = "fetch"
	case relay.Produce:
		row = "produce"
	default:
		row, span.Color = "commit", timeline.Green
	}
	if r.Held > 0 || r.State != relay.Completed || r.ErrorCode != 0 {
		span.Color = timeline.Amber
	}
	return instanceName(r.Client) + " " + row, span
}

func instanceName(c *relay.Client) string {
	name, _, _ := strings.Cut(c.Name, "#")
	return name
}
