package main

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/commands"
	"github.com/pawlbroker/pawl/internal/advice"
)

var (
	// namingCommand matches a command in a message, up to a verb that puts a name into it.
	namingCommand = regexp.MustCompile("\\bpawl (consume|produce|dump|(topic|group|link|cluster|schema|acl|user|quota|txn|recover|backup|profile) [a-z]{3,})" +
		`( (--[a-z-]+|[A-Z]+|\S*%\S*d))* [^ ,;]*%(\[\d\])?[sqv]`)
	markedCommand = regexp.MustCompile("`pawl [^`]*`")
	formatVerb    = regexp.MustCompile(`%(\[\d\])?([a-z])`)
)

// messageText returns a string literal or a concatenation as a format.
func messageText(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(e.Value) // empty for a number
		return text
	case *ast.BinaryExpr:
		return messageText(e.X) + messageText(e.Y)
	case *ast.SelectorExpr:
		if e.Sel.Name == "Schemas" { // a constant
			return "TOPIC"
		}
	}
	return "%s"
}

// advisedCommands returns the formats of the commands that the product's source advises. It reports each one that would
// not pass through package advice.
func advisedCommands(t *testing.T) (formats []string) {
	positions := token.NewFileSet()
	visit := func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.CallExpr:
			function, _ := n.Fun.(*ast.SelectorExpr)
			for _, arg := range n.Args {
				hasName := namingCommand.MatchString(markedCommand.FindString(messageText(arg)))
				if hasName && function != nil && fmt.Sprint(function.X) == "fmt" {
					t.Errorf("%v: package fmt does not quote names; use package advice", positions.Position(n.Pos()))
				}
			}
		case *ast.BasicLit, *ast.BinaryExpr:
			text := messageText(n.(ast.Expr))
			isExample := strings.HasPrefix(text, "  pawl ")
			if unmarked := namingCommand.FindString(markedCommand.ReplaceAllString(text, "")); unmarked != "" && !isExample {
				t.Errorf("%v: put %q in backquotes, and format it with package advice", positions.Position(n.Pos()), unmarked)
			}
			formats = append(formats, markedCommand.FindAllString(text, -1)...)
			return false
		}
		return true
	}
	for _, tree := range []string{".", "../../broker", "../../internal", "../../sim/scenariofile", "../../storage/journaldir", "../../workloads/chaos"} {
		err := filepath.WalkDir(tree, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") || strings.Contains(path, "testdata") {
				return err
			}
			file, err := parser.ParseFile(positions, path, nil, parser.SkipObjectResolution)
			if err == nil {
				ast.Inspect(file, visit)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return formats
}

// withName formats a command with one name for all its strings, and returns how often it has that name. The verb %v
// stands for a list of flags.
func withName(format, name string) (command string, count int) {
	var args []any
	format = formatVerb.ReplaceAllStringFunc(format, func(verb string) string {
		switch verb[len(verb)-1] {
		case 'd':
			args = append(args, 1)
		case 'v':
			args, count = append(args, []string{"--set", name}), count+1
		default:
			args, count = append(args, name), count+1
		}
		return "%v"
	})
	return advice.Sprintf(format, args...), count
}

func TestAdviceSurvivesAShell(t *testing.T) {
	formats := advisedCommands(t)
	if len(formats) < 100 {
		t.Fatalf("found only %d commands", len(formats))
	}
	root := commands.Root(newAccount(t).app(new(bytes.Buffer), new(bytes.Buffer)))
	for _, name := range []string{
		"a$(touch marker)", "a`touch marker`", "a b; touch marker", `it's "x" \ >marker`, "*?", "~root", "#a", "{a,b}", "100%s",
		"a\n'touch marker\x1b\xff", "-z", "--force me", "größe",
	} {
		script := `pawl() { printf '%s\0' "$@"; printf '\1'; }` + "\n"
		for _, format := range formats {
			command, _ := withName(format, name)
			script += command + "\n"
		}
		shell := exec.Command("bash", "-ec", script)
		shell.Dir = t.TempDir()
		out, err := shell.Output()
		if files, _ := os.ReadDir(shell.Dir); err != nil || len(files) > 0 {
			t.Fatalf("%q: the shell returned %v, and created %v", name, err, files)
		}
		for i, line := range strings.Split(strings.TrimSuffix(string(out), "\x00\x01"), "\x00\x01") {
			command, want := withName(formats[i], name)
			if got := strings.Count(line, name); got != want {
				t.Errorf("%s: pawl gets the name %d times, want %d: %q", command, got, want, line)
			}
			cmd, words, _ := root.Find(strings.Split(line, "\x00"))
			if !cmd.HasParent() {
				t.Errorf("%s: no such command", command)
			}
			cmd.InitDefaultHelpFlag()
			for j := 0; j < len(words) && words[j] != "--"; j++ {
				if !strings.HasPrefix(words[j], "-") {
					continue
				}
				if flag := cmd.Flag(strings.TrimPrefix(words[j], "--")); flag == nil {
					t.Errorf("%s: %s is taken for a flag, which does not exist", command, words[j])
				} else if flag.NoOptDefVal == "" {
					j++
				}
			}
		}
	}
}
