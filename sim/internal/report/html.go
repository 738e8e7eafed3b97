// Package report renders the timeline of a run (package timeline) as text or as a
// self-contained HTML page.
package report

import (
	"bytes"
	"compress/gzip"
	"embed"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/pawlbroker/pawl/sim/internal/statetable"
	"github.com/pawlbroker/pawl/sim/internal/timeline"
)

//go:embed harms.txt page.html page.css *.js
var files embed.FS

// scripts lists the page's scripts in dependency order.
var scripts = []string{"timeline.js", "labels.js", "overview.js", "frame.js", "lanes.js", "svg.js", "picture.js", "page.js"}

// HTML writes a timeline as a self-contained HTML page.
func HTML(w io.Writer, f *timeline.Timeline) error {
	packed, err := encodeTimeline(shown(f))
	if err != nil {
		return err
	}
	var code strings.Builder
	for _, name := range scripts {
		fmt.Fprintf(&code, "<script>\n%s</script>\n", readEmbedded(name))
	}
	page := strings.NewReplacer(
		"{title}", fmt.Sprintf("pawl: seed %d", f.Seed),
		"{style}", readEmbedded("page.css")+statetable.Style,
		"{timeline}", packed,
		"{scripts}", code.String(),
	)
	_, err = page.WriteString(w, readEmbedded("page.html"))
	return err
}

// readEmbedded returns an embedded file. It panics if the file does not exist.
func readEmbedded(name string) string {
	text, err := files.ReadFile(name)
	if err != nil {
		panic(err)
	}
	return string(text)
}

// encodeTimeline encodes a timeline and its summary as gzipped JSON in base64.
func encodeTimeline(f *timeline.Timeline) (string, error) {
	payload := struct {
		Timeline *timeline.Timeline `json:"timeline"`
		Story    []Chapter          `json:"story"`
		Overview overview           `json:"overview"`
	}{f, Story(f), newOverview(f)}
	var b bytes.Buffer
	compressor := gzip.NewWriter(&b)
	err := errors.Join(json.NewEncoder(compressor).Encode(payload), compressor.Close())
	return base64.StdEncoding.EncodeToString(b.Bytes()), err
}
