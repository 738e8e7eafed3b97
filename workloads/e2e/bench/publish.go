//go:build linux

package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/pawlbroker/pawl/workloads/e2e/bench/results"
)

// publishedPages returns the pages of the manual that depend on the result files, by their paths.
func publishedPages(docsDir string, files ...string) (map[string]string, error) {
	set, err := results.Load(files...)
	if err != nil {
		return nil, err
	}
	sizingPath := filepath.Join(docsDir, "operations/sizing.md")
	sizingPage, readErr := os.ReadFile(sizingPath)
	page, pageErr := set.Page()
	sizing, sizingErr := set.Sizing()
	tables, tablesErr := recordedTables(docsDir)
	if err := errors.Join(readErr, pageErr, sizingErr, tablesErr); err != nil {
		return nil, err
	}
	before, rest, found := strings.Cut(string(sizingPage), results.SizingHeader)
	if !found {
		return nil, fmt.Errorf("%s lacks the table of cores and memory", sizingPath)
	}
	_, after, _ := strings.Cut(rest, "\n\n")
	return map[string]string{filepath.Join(docsDir, "reference/results.md"): page + tables, sizingPath: before + sizing + "\n" + after}, nil
}

// recordedTables joins the results of the other harnesses, which .ci/record writes as sections of the page.
func recordedTables(docsDir string) (text string, err error) {
	files, err := filepath.Glob(filepath.Join(docsDir, "reference/results/*.txt"))
	for _, file := range files {
		content, err := os.ReadFile(file)
		section := string(content)
		if err == nil && strings.HasSuffix(file, "-outages.txt") {
			section, err = results.SummarizeOutages(section)
		}
		if err != nil {
			return "", err
		}
		text += "\n" + section
	}
	return text, err
}

func publish(docsDir string, files []string) error {
	pages, err := publishedPages(docsDir, files...)
	for path, text := range pages {
		err = errors.Join(err, os.WriteFile(path, []byte(text), 0o666))
	}
	return err
}
