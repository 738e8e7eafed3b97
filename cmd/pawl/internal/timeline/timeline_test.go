package timeline

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestPageEscapesTextAndPlacesSpans(t *testing.T) {
	const markup = `"><script>`
	page := Page{Title: markup, Sections: []Section{
		{Heading: markup, Text: markup, Rows: []Row{{Name: markup, Spans: []Span{
			{Start: 2 * time.Second, End: 3 * time.Second, Label: markup, Detail: markup, Color: markup},
			{Start: 6 * time.Second, Color: Red},
		}}}},
		{Rows: []Row{{Name: "no spans"}}},
		{Rows: []Row{{Name: "one instant", Spans: []Span{{Start: time.Hour}}}}},
	}}
	path := filepath.Join(t.TempDir(), "page.html")
	if err := page.WriteFile(path); err != nil {
		t.Fatal(err)
	}
	html, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]bool{
		"<script": false, "NaN": false, "ZgotmplZ": false,
		"left:0.000%;width:25.000%": true, `"red" style="left:100.000%;width:0.000%`: true, `left:12.500%">2.5s<`: true,
	} {
		if strings.Contains(string(html), text) != want {
			t.Errorf("contains %s: want %v in\n%s", text, want, html)
		}
	}
}

func TestRangeClipsSpans(t *testing.T) {
	got := newAxis(Section{From: 10, To: 20}).Clip([]Span{{Start: 1, End: 5}, {Start: 5, End: 30}, {Start: 15}, {Start: 21}})
	if want := []Span{{Start: 10, End: 20}, {Start: 15}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
