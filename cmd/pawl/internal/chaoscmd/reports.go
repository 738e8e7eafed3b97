package chaoscmd

import (
	"encoding/xml"
	"errors"
	"fmt"
	"os"
	"slices"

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
