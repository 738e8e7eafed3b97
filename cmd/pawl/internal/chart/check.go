package chart

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/spf13/pflag"

	"github.com/pawlbroker/pawl/broker/server/config"
	"github.com/pawlbroker/pawl/broker/server/config/brokerconfig"
	"github.com/pawlbroker/pawl/broker/server/standalone"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/internal/advice"
	"github.com/pawlbroker/pawl/internal/textfile"
)

const imageConfigFlag = "--config=/etc/pawl/server.properties"

// check runs with the new pod template before a change, and rejects one that would harm the cluster.
func (s *step) check(ctx context.Context) error {
	pods, err := s.appliedReplicas(ctx)
	if err != nil {
		return err
	}
	if err := s.checkReferences(); err != nil {
		if pods == 0 { // the installation may create them
			s.say("nothing was checked, because this is a new release and %v", err)
			return nil
		}
		return err
	}
	if err := s.pawl(ctx, s.app.Out, "serve --check "+imageConfigFlag); err != nil {
		return err
	}
	cfg, err := loadConfig()
	if err == nil && cfg.Record.Dir != "" { // most of a pod's file system is read-only
		err = os.MkdirAll(cfg.Record.Dir, 0o700)
	}
	if err != nil {
		return err
	}
	if err = s.checkAdminPassword(ctx); err == nil {
		err = s.checkRollout(ctx, cfg, pods)
	}
	if err != nil {
		return fmt.Errorf("%w; to accept the risk instead, roll back with --no-hooks, or upgrade with --set forceRevision=N, "+
			"where N is the last revision in helm history plus 1, or 1 for a tool that uses helm template", err)
	}
	_, err = s.nodesToDrain(ctx, pods)
	return cmp.Or(err, ctx.Err()) // after the deadline, every pod has seemed to be down
}

// checkReferences looks for the pods' Secrets and ConfigMaps. For the Job they are optional, or it would never start.
func (s *step) checkReferences() error {
	for pattern, source := range s.Files {
		if found, _ := filepath.Glob(pattern); len(found) == 0 {
			return fmt.Errorf("%s is missing", source)
		}
	}
	for variable, source := range s.Env {
		if _, ok := os.LookupEnv(variable); !ok {
			return fmt.Errorf("%s is missing", source)
		}
	}
	return nil
}

// checkAdminPassword rejects a change after which the pods' commands could not log in. Images up to 0.10.0 created
// admin with the whole Secret as the password, and commands send only its first line.
func (s *step) checkAdminPassword(ctx context.Context) error {
	secret := s.app.Getenv("ADMIN_PASSWORD")
	if s.Force || secret == textfile.FirstLine(secret) {
		return nil
	}
	logsIn := func(flags ...string) bool {
		app := cli.New(s.app.In, io.Discard, io.Discard, s.app.Getenv)
		return app.Execute(ctx, s.newRoot(app), append([]string{"cluster", "nodes"}, flags...)) == cli.ExitOK
	}
	// If both fail, the cluster is down, and this change may be the correction.
	if logsIn() || !logsIn("-X", "sasl.password="+secret) {
		return nil
	}
	return advice.Errorf("the password of admin includes the newline of Secret %[1]s, which the new pods would not send; first reset it with: "+
		"`kubectl get secret -n %[2]s %[1]s -o jsonpath='{.data.password}' | base64 -d | kubectl exec -i -n %[2]s %[3]s-0 -- pawl user update admin`",
		s.AdminSecret, s.app.Getenv("NAMESPACE"), s.Name)
}

func loadConfig() (standalone.Config, error) {
	var flags config.Flags
	var set pflag.FlagSet
	flags.Register(&set)
	set.Parse([]string{imageConfigFlag}) // Register has defined it
	settings, err := flags.Load(os.Environ())
	if err != nil {
		return standalone.Config{}, err
	}
	return brokerconfig.From(settings)
}

// checkRollout rejects a rolling update that would stop a working cluster. Kubernetes replaces the pods from the highest
// index down, and waits only for those that it has replaced. So a broken template shows in the highest pod.
func (s *step) checkRollout(ctx context.Context, cfg standalone.Config, pods int) error {
	if s.Force || s.Rollout == "" || s.Rollout == s.applied.Rollout {
		return nil
	}
	highest := min(s.Replicas, pods) - 1
	if highest < 0 || inSync(ctx, s.host(highest)) != nil {
		s.say("the restarts were not checked: the highest pod is not ready or cannot be reached, so this change may be the correction")
		return nil
	}
	if highest > 0 { // a single node migrates by itself
		if err := s.checkLevel(ctx); err != nil {
			return err
		}
	}
	var unready error
	voters, unreadyVoters := len(cfg.Cluster.Controllers), 0
	for i := range highest {
		if err := inSync(ctx, s.host(i)); err != nil {
			unready = fmt.Errorf("the update would stop pod %s-%d while %[1]s-%[3]d is not ready (%w); wait for it", s.Name, highest, i, err)
			if i < voters && !errors.Is(err, errNotInSync) {
				unreadyVoters++
			}
		}
	}
	from, to := s.applied.ExternalPort, s.ExternalPort
	switch {
	case 2*unreadyVoters > voters:
		s.say("the restarts were not checked: most voters are down, so this change may be the correction")
		return nil
	case unready != nil:
		return unready
	case from != 0 && to != 0 && from != to:
		return errors.New("the external port changes, which stalls external clients until all pods have restarted; stop those clients first")
	}
	err := standalone.CheckPeers(ctx, cfg)
	if hasPeers := highest > 0; err != nil && (hasPeers || errors.Is(err, standalone.ErrClusterID)) {
		return fmt.Errorf("a new pod could not join the running nodes: %w", err)
	}
	return nil
}
