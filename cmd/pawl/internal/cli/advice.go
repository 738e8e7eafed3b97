package cli

// Messages advise commands such as "run pawl topic create orders". Many come from a broker, which cannot know how the
// user has selected the cluster. This file adds that selection to errors and notes, which Kafka's protocol carries as
// plain text. A result is never searched for commands: its printer passes them to terminal.Advice.

import (
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/profile"
	"github.com/pawlbroker/pawl/internal/advice"
)

var (
	// advisedPath matches the words that may name a command, at the start of what follows "pawl ".
	advisedPath = regexp.MustCompile(`^[a-z][a-z -]*`)
	// quotedName matches a name that advice.Quote has quoted, with the space before it.
	quotedName = regexp.MustCompile(` \$?'[^'\n]*'(?:\\''[^'\n]*')*`)
	// ownTarget matches a command that names its cluster, which may be another one.
	ownTarget = regexp.MustCompile(`^[^;\n]*--(profile|brokers|registry)\b`)
)

// forAdministrator is an error whose advice needs another login than the selected one.
type forAdministrator struct{ error }

func (e forAdministrator) Unwrap() error { return e.error }

// targetFlag returns the flag that keeps another command on this one's cluster, or "" if it needs none.
func (f *connectionFlags) targetFlag(cmd *cobra.Command) string {
	switch {
	case f.conn.profileInUse != "":
		return "--profile " + f.conn.profileInUse
	case profile.Default(f.console.Getenv) == profile.None:
		return ""
	case cmd.Flags().Changed("brokers"), cmd.Flags().Changed("profile"), f.conn.config[serversKey] != "":
		// The default profile would apply to a command without the flag.
		flag := "--brokers " + advice.Quote(strings.Join(f.conn.brokers, ","))
		if f.conn.configFile != "" {
			flag += " --command-config " + advice.Quote(f.conn.configFile)
		}
		return flag
	}
	return ""
}

// addTarget returns a function that gives the flag to each command in a text that connects to a cluster. It
// skips what the text cites: quoted strings, and the arguments in args.
func addTarget(root *cobra.Command, flag string, args ...string) func(string) string {
	connects := map[string]bool{} // by path; Find is not safe for concurrent use
	var visit func(*cobra.Command)
	visit = func(cmd *cobra.Command) {
		isGroup := cmd.HasSubCommands() && cmd.Parent() == root
		path := strings.TrimPrefix(cmd.CommandPath(), "pawl ")
		connects[path] = !isGroup && cmd.Flag("profile") != nil && cmd.Annotations[profile.OnlyByFlag] == ""
		for _, sub := range cmd.Commands() {
			visit(sub)
		}
	}
	visit(root)
	const program = "pawl "
	cited := `"(?:[^"\\\n]|\\.)*"|` + quotedName.String()
	for _, arg := range args {
		if strings.Contains(arg, program) {
			cited += "|" + regexp.QuoteMeta(strings.ToValidUTF8(arg, "\uFFFD"))
		}
	}
	citedOrProgram := regexp.MustCompile(cited + "|" + program)
	return func(text string) string {
		end := len(text) // where the next command starts
		for _, at := range slices.Backward(citedOrProgram.FindAllStringIndex(text, -1)) {
			if text[at[0]:at[1]] != program {
				continue
			}
			rest := text[at[1]:end]
			words := append(strings.Fields(advisedPath.FindString(rest)), "", "")
			isClient := connects[words[0]] || connects[words[0]+" "+words[1]]
			flags, _, _ := strings.Cut(quotedName.ReplaceAllString(rest, " NAME"), " -- ")
			if isClient && !ownTarget.MatchString(flags) {
				text = text[:at[1]] + flag + " " + text[at[1]:]
			}
			end = at[0]
		}
		return text
	}
}
