// Package advice formats what pawl tells a user to do, with commands that are safe to paste into a shell.
package advice

import (
	"slices"
	"strings"
)

// Advice is a list of steps. Its methods return a copy.
type Advice []Step

// Step is one procedure, with its condition. Its parts form a sentence.
type Step []Part

// Part is prose, or a command line.
type Part struct {
	Text    string `json:"text"`
	Command bool   `json:"command,omitempty"`
}

// New returns advice with one step, formatted as by Errorf. Backquotes in args are ordinary text.
func New(format string, args ...any) Advice {
	var step Step
	for i, text := range split(format) {
		if i%2 == 1 {
			step = append(step, Part{Text: formatCommand(text, args), Command: true})
		} else if text = errorf(text, args).Error(); text != "" {
			step = append(step, Part{Text: text})
		}
	}
	return Advice{step}
}

// Or adds a step, formatted as by New.
func (a Advice) Or(format string, args ...any) Advice { return slices.Concat(a, New(format, args...)) }

// Join continues the last step of a with the first of b, and adds the others.
func (a Advice) Join(b Advice) Advice {
	if len(a) == 0 || len(b) == 0 {
		return slices.Concat(a, b)
	}
	last := len(a) - 1
	return slices.Concat(a[:last], Advice{slices.Concat(a[last], b[0])}, b[1:])
}

// Lines returns the text of each step, with its commands passed through command.
func (a Advice) Lines(command func(string) string) []string {
	lines := make([]string, len(a))
	for i, step := range a {
		for _, part := range step {
			if part.Command {
				part.Text = command(part.Text)
			}
			lines[i] += part.Text
		}
	}
	return lines
}

// String returns the advice as one sentence.
func (a Advice) String() string {
	return strings.Join(a.Lines(func(command string) string { return command }), "; ")
}

// Procedure returns the advice without its commands, which is the same for all partitions in one situation.
func (a Advice) Procedure() string {
	return strings.Join(a.Lines(func(string) string { return "" }), "; ")
}
