// Package chart implements the hidden command pawl chart, which the Helm chart's Jobs and startup probe run. The image
// has no shell, so this takes the place of a script: it changes a cluster only through pawl's other commands.
// Every step can be repeated. Released charts run later images, so steps and fields must keep their meaning.
package chart

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
)

// release describes a revision of a Helm release. The chart's _hooks.tpl writes it.
type release struct {
	Name          string // of the StatefulSet and the clients' Service
	Replicas      int
	Rollout       string // changes with the pod template; empty if Kubernetes replaces no pods
	ExternalPort  int    // of pod 0, or 0 for none
	Force, Scale  bool
	Claims        map[string]string // sizes, by the name of the claim template
	Files, Env    map[string]string // the references that the pods require, by file pattern and by variable
	SettleSeconds int
	JobSeconds    int    // the Job's activeDeadlineSeconds, or 0 for none
	AdminSecret   string // the name of the Secret with the password of admin, if any
	AfterFailure  string // advice that ends every error
}

// step is one run of the command.
type step struct {
	release         // the target
	applied release // what ran when the pod started; zero if that is unknown
	app     *cli.App
	newRoot func(*cli.App) *cobra.Command
}

// Command is `pawl chart`. newRoot returns the tree of all commands.
func Command(a *cli.App, newRoot func(*cli.App) *cobra.Command) *cobra.Command {
	s := &step{app: a, newRoot: newRoot}
	steps := map[string]func(context.Context) error{"check": s.check, "drain": s.drain, "grow": s.grow, "scale": s.scale, "settle": s.settle}
	cmd := &cobra.Command{
		Use: "chart STEP RELEASE", Short: "Run a step of the Helm chart", Hidden: true, Args: cli.Positional("STEP", "RELEASE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if steps[args[0]] == nil {
				return cli.Usage("unknown step %q", args[0])
			}
			applied := cmp.Or(a.Getenv("APPLIED_RELEASE"), "{}")
			if err := cmp.Or(json.Unmarshal([]byte(args[1]), &s.release), json.Unmarshal([]byte(applied), &s.applied)); err != nil {
				return cli.Usage("RELEASE: %v", err)
			}
			if err := s.run(cmd.Context(), steps[args[0]]); err != nil {
				return fmt.Errorf("%w%s", err, s.AfterFailure)
			}
			return nil
		},
	}
	cmd.Flags().Bool("version", false, "makes an image that lacks this command print its version instead of failing")
	return cmd
}

// run ends a step before the Job's deadline, at which Kubernetes would delete the pod with its log. The last sixth of
// the Job's time stands for the start of the pod.
func (s *step) run(ctx context.Context, do func(context.Context) error) error {
	if s.JobSeconds == 0 {
		return do(ctx)
	}
	limit := time.Duration(s.JobSeconds) * time.Second * 5 / 6
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	err := do(ctx)
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return fmt.Errorf("the step did not finish within %v: %w", limit.Round(time.Second), err)
	}
	return err
}

// host returns the DNS name of a pod.
func (s *step) host(index int) string {
	return fmt.Sprintf("%s-%d.%s", s.Name, index, s.app.Getenv("DOMAIN"))
}

func (s *step) say(format string, args ...any) { fmt.Fprintf(s.app.Out, format+"\n", args...) }

// pawl runs another command, which prints its own error.
func (s *step) pawl(ctx context.Context, out io.Writer, line string) error {
	app := cli.New(s.app.In, out, s.app.Err, s.app.Getenv)
	if app.Execute(ctx, s.newRoot(app), strings.Fields(line)) != cli.ExitOK {
		return errors.New("pawl " + line + " failed")
	}
	return nil
}
