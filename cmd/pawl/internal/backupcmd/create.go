package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/broker/backup"
	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/broker/server/franz"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/approval"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/internal/plural"
)

// maxScheduleRetry is the longest wait after a scheduled backup has failed.
const maxScheduleRetry = 5 * time.Minute

// creator is `pawl backup create`.
type creator struct {
	*operation
	options backup.CreateOptions
	every   time.Duration
	approval.Flags
}

func createCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "create --to URL", Short: "Back up the records, offsets, schemas, settings, users, ACLs and quotas",
		Long: `Back up a running cluster. A backup is one consistent cut: every transaction is whole or absent, with the offsets
that it commits. Only what the previous backup lacks is copied, and an interrupted backup resumes.

A backup holds all records and the users' SCRAM keys, unencrypted. Restrict access to its location.`,
		Example: `  pawl backup create --to s3://backups/prod
  pawl backup create --to file:///mnt/backups --every 1h --keep 48 --rate 50000000 --yes`,
	}
	c := &creator{operation: newOperation(a, cmd, "to"), options: backup.DefaultCreateOptions()}
	// These are the ACL operations that the command needs, for the message after an authorization failure.
	c.topicOperations, c.groupOperations = "Read and DescribeConfigs", "Describe and DescribeConfigs"
	c.addRateFlag(cmd)
	flags := cmd.Flags()
	flags.BoolVar(&c.options.Full, "full", false, "copy everything again, instead of sharing objects with earlier backups")
	flags.IntVar(&c.options.Keep, "keep", 0, "afterwards, delete all but this many of the newest backups (default keep all)")
	flags.BoolVar(&c.options.Adopt, "adopt", false, "let --keep also expire the backups that other copies of this cluster have made so far")
	flags.DurationVar(&c.every, "every", 0, "keep running, and start a backup at this interval")
	flags.DurationVar(&c.options.MaxPause, "max-pause", c.options.MaxPause, "longest time for which transactions cannot commit while the cut is taken")
	flags.BoolVar(&c.DryRun, "dry-run", false, "show the plan and change nothing")
	flags.BoolVar(&c.Yes, "yes", false, "do not ask before --keep deletes backups")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return c.run(cmd.Context()) }
	return cmd
}

func (c *creator) run(ctx context.Context) error {
	const maxPause = backupwire.MaxPauseMillis * time.Millisecond
	switch {
	case c.options.Keep < 0:
		return cli.Usage("--keep %d: want 1 or more, or 0 for all", c.options.Keep)
	case c.every < 0:
		return cli.Usage("--every %v: want a duration such as 1h", c.every)
	case c.options.MaxPause < time.Millisecond || c.options.MaxPause > maxPause:
		return cli.Usage("--max-pause %v: want 1ms to %v", c.options.MaxPause, maxPause)
	}
	if err := checkOutsideTieredStorage(ctx, c.url); err != nil {
		return err
	}
	c.Yes = c.Yes || c.options.Keep == 0 // nothing is deleted
	return c.Run(ctx, c.app.In, c.app.Err, approval.Steps{
		Plan: func() error {
			if !c.Asks() && !c.DryRun {
				return nil
			}
			return c.plan(ctx)
		},
		Apply: func() error {
			if c.every == 0 {
				return c.create(ctx)
			}
			return c.repeat(ctx)
		},
	})
}

func (c *creator) plan(ctx context.Context) error {
	var plan *backup.CreatePlan
	err := c.withCluster(ctx, func(env *backup.Env) (err error) {
		plan, err = backup.PlanCreate(env, c.options)
		return err
	})
	if err != nil {
		return err
	}
	if c.DryRun {
		return c.app.Print(plan, func(w io.Writer) { c.describe(w, plan) })
	}
	c.describe(c.app.Err, plan)
	c.options.Confirmed = plan.Delete
	return nil
}

func (c *creator) describe(w io.Writer, plan *backup.CreatePlan) {
	extent := "in full"
	if plan.Base != "" {
		extent = "continuing from " + plan.Base
	}
	fmt.Fprintf(w, "Back up %s to %s, %s.\n", plural.Count(plan.Topics, "topic"), c.url, extent)
	if len(plan.Adopted) > 0 {
		fmt.Fprintf(w, "Adopt %s: %s.\n", plural.Count(len(plan.Adopted), "backup"), strings.Join(plan.Adopted, ", "))
	}
	if len(plan.Delete) > 0 {
		fmt.Fprintf(w, "Then delete %s: %s.\n", plural.Count(len(plan.Delete), "backup"), strings.Join(plan.Delete, ", "))
	}
	if c.every > 0 {
		fmt.Fprintf(w, "Repeat that every %v.\n", c.every)
	}
}

func (c *creator) create(ctx context.Context) error {
	var created *backup.Created
	c.options.Nonce = rand.Uint32()
	err := c.withCluster(ctx, func(env *backup.Env) (err error) {
		created, err = backup.Create(env, c.options)
		return err
	})
	// Create returns both a result and an error if the backup is complete but the cleanup after it has failed.
	if created == nil {
		return err
	}
	return errors.Join(err, c.app.Print(created, func(w io.Writer) {
		fmt.Fprintf(w, "backup %s as of %s: %s, %s, %s, %s, of which %s are new\n", created.ID, formatTime(created.TimeMillis),
			plural.Count(created.Topics, "topic"), plural.Count(created.Groups, "group"), plural.Count(created.Schemas, "schema"),
			plural.Bytes(created.Bytes), plural.Bytes(min(created.CopiedBytes, created.Bytes)))
		for _, id := range created.Adopted {
			fmt.Fprintf(w, "adopted backup %s, which --keep now counts and expires\n", id)
		}
		if c.options.Adopt && len(created.Adopted) == 0 {
			fmt.Fprintln(w, "adopted nothing: the prefix has no backups of another copy of the cluster")
		}
		for _, id := range created.Deleted {
			fmt.Fprintf(w, "deleted backup %s\n", id)
		}
	}))
}

// repeat makes backups until it is interrupted. Only the failure of the first ends it, since that is usually a mistake
// in the command line. Later ones are left to the alert backup-old.
func (c *creator) repeat(ctx context.Context) error {
	for first := true; ; first = false {
		next := time.Now().Add(c.every)
		err := c.create(ctx)
		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil && first:
			return err
		case err != nil:
			wait := min(c.every, maxScheduleRetry)
			next = time.Now().Add(wait)
			fmt.Fprintf(c.app.Err, "warning: the backup has failed, and is repeated in %v: %v\n", wait, err)
		}
		c.options.Full, c.options.Adopt, c.options.Confirmed = false, false, nil // they apply only to the first backup
		if franz.Sleep(ctx, time.Until(next)) != nil {
			return nil
		}
	}
}
