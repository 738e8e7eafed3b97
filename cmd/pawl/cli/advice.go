package cli

// Messages advise commands such as "run pawl topic create orders". Many come from a broker, which cannot know how the
// user has selected the cluster. This file adds that selection on their way out.

import (
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/profile"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/terminal"
)

var (
	// advisedPath matches the words that may name a command, at the start of what follows "pawl ".
	advisedPath = regexp.MustCompile(`^[a-z][a-z -]*`)
	// ownTarget matches a command that names its cluster, which may be another one.
	ownTarget = regexp.MustCompile(`^[^;\n]*--(profile|brokers|registry)\b`)
)

// targetFlag returns the flag that keeps another command on this one's cluster, or "" if it needs none.
func (a *App) targetFlag(cmd *cobra.Command) string {
	switch {
	case a.profileInUse != "":
		return "--profile " + a.profileInUse
	case profile.Default(a.Getenv) == profile.None:
		return ""
	case cmd.Flags().Changed("brokers"), cmd.Flags().Changed("profile"), a.config[serversKey] != "":
		// The default profile would apply to a command without the flag.
		flag := "--brokers " + terminal.ShellQuote(strings.Join(a.brokers, ","))
		if a.configFile != "" {
			flag += " --command-config " + terminal.ShellQuote(a.configFile)
		}
		return flag
	}
	return ""
}

// addTarget returns a function that gives the flag to each command in a text that connects to a cluster.
func addTarget(root *cobra.Command, flag string) func(string) string {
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
	return func(text string) string {
		parts := strings.Split(text, "pawl ")
		for i := 1; i < len(parts); i++ {
			words := append(strings.Fields(advisedPath.FindString(parts[i])), "", "")
			isClient := connects[words[0]] || connects[words[0]+" "+words[1]]
			isForAnother := strings.Contains(parts[i-1], "an administrator can") // whose login differs
			if isClient && !isForAnother && !ownTarget.MatchString(parts[i]) {
				parts[i] = flag + " " + parts[i]
			}
		}
		return strings.Join(parts, "pawl ")
	}
}
