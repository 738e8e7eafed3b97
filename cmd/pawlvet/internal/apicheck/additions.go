package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
)

const additionsHeader = "# Exported since the latest release. Each line becomes a promise with the next one. Written by make api-additions.\n"

func writeAdditions(file string, added []string) error {
	return os.WriteFile(file, []byte(additionsHeader+strings.Join(append(added, ""), "\n")), 0o644)
}

// checkAdditions returns a finding for each addition that the file does not name, and for each name in it that is no addition.
func checkAdditions(file string, added []string) (findings []string, err error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	var listed []string
	for line := range strings.Lines(string(text)) {
		if name := strings.TrimSpace(line); name != "" && name[0] != '#' {
			listed = append(listed, name)
		}
	}
	for _, name := range added {
		if !slices.Contains(listed, name) {
			findings = append(findings, fmt.Sprintf("%s: added, but not in %s", name, file))
		}
	}
	for _, name := range listed {
		if !slices.Contains(added, name) {
			findings = append(findings, fmt.Sprintf("%s: in %s, but not added", name, file))
		}
	}
	return findings, nil
}
