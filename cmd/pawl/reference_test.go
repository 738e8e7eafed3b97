package main

import (
	"flag"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/commands"
)

var rewrite = flag.Bool("rewrite", false, "rewrite docs/reference/commands.md")

const referencePath = "../../docs/reference/commands.md"

// TestCommandReference checks that docs/reference/commands.md matches the help of every command.
func TestCommandReference(t *testing.T) {
	t.Setenv("TMPDIR", "/tmp") // the default of a flag
	root := commands.Root(cli.New(strings.NewReader(""), io.Discard, io.Discard, func(string) string { return "" }))
	want := commandReference(root)
	if *rewrite {
		if err := os.WriteFile(referencePath, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := os.ReadFile(referencePath); err != nil || string(got) != want {
		t.Errorf("docs/reference/commands.md is out of date (%v): run go test ./cmd/pawl -run TestCommandReference -rewrite", err)
	}
}

// commandReference renders the help of all commands below root as Markdown.
func commandReference(root *cobra.Command) string {
	var page strings.Builder
	page.WriteString("# Commands\n\nThis page is generated from `pawl --help`. [Command line](../start/command-line.md) explains input files, offsets and timeouts.\n\n")
	page.WriteString("| command | purpose |\n|---|---|\n")
	for _, cmd := range visibleSubcommands(root) {
		fmt.Fprintf(&page, "| [`%[1]s`](#pawl-%[1]s) | %s |\n", cmd.Name(), cmd.Short)
	}
	for _, cmd := range visibleSubcommands(root) {
		writeCommand(&page, cmd, "##")
	}
	return page.String()
}

// writeCommand renders cmd and its subcommands. A flag appears only at the command that declares it.
func writeCommand(page *strings.Builder, cmd *cobra.Command, heading string) {
	description := cmd.Long
	if description == "" {
		description = cmd.Short
	}
	fmt.Fprintf(page, "\n%s %s\n\n```text\n%s\n", heading, cmd.CommandPath(), strings.TrimSpace(description))
	if !cmd.HasAvailableSubCommands() {
		fmt.Fprintf(page, "\nUsage:\n  %s\n", cmd.UseLine())
	}
	if cmd.Example != "" {
		fmt.Fprintf(page, "\nExamples:\n%s\n", strings.TrimRight(cmd.Example, "\n"))
	}
	writeFlags := func(title string, flags *pflag.FlagSet) {
		if flags.HasAvailableFlags() {
			fmt.Fprintf(page, "\n%s:\n%s", title, flags.FlagUsages())
		}
	}
	if cmd.HasAvailableSubCommands() {
		writeFlags("Flags", cmd.LocalNonPersistentFlags())
		writeFlags("Flags, also of the subcommands", cmd.PersistentFlags())
	} else {
		writeFlags("Flags", cmd.LocalFlags())
	}
	page.WriteString("```\n")
	for _, sub := range visibleSubcommands(cmd) {
		writeCommand(page, sub, "###")
	}
}

func visibleSubcommands(cmd *cobra.Command) (visible []*cobra.Command) {
	for _, sub := range cmd.Commands() {
		if sub.IsAvailableCommand() {
			visible = append(visible, sub)
		}
	}
	return visible
}

func TestHelpIsGroupedByTask(t *testing.T) {
	for _, cmd := range visibleSubcommands(commands.Root(cli.New(nil, nil, nil, nil))) {
		if cmd.GroupID == "" && cmd.Name() != "version" {
			t.Errorf("add %s to helpGroups", cmd.Name())
		}
	}
	newAccount(t).expect(0, "--help", "Run brokers:\n  dev ")
}
