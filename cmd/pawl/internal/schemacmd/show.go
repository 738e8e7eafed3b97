package schemacmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/registryclient"
)

// This file has the commands that only read: list, describe and get.

// summary is a version of a subject without its text.
type summary struct {
	Subject    string                     `json:"subject"`
	Version    int32                      `json:"version"`
	ID         schema.ID                  `json:"id"`
	Format     schema.Format              `json:"format"`
	References []registryclient.Reference `json:"references,omitempty"`
	Deleted    bool                       `json:"deleted"`
}

func summarize(s registryclient.Schema, deleted bool) summary {
	return summary{Subject: s.Subject, Version: s.Version, ID: s.ID, Format: s.Format(), References: s.References, Deleted: deleted}
}

func (s summary) state() string {
	if s.Deleted {
		return "deleted"
	}
	return "active"
}

func listCommand(e *env) *cobra.Command {
	var deleted bool
	var prefix string
	cmd := &cobra.Command{
		Use: "list", Short: "List the subjects, each with its latest version", Args: cli.Positional(),
		Example: "  pawl schema list --prefix orders",
	}
	cmd.Flags().BoolVar(&deleted, "deleted", false, "include soft-deleted subjects")
	cmd.Flags().StringVar(&prefix, "prefix", "", "only the subjects that start with this")
	cmd.RunE = e.run(func(ctx context.Context, _ string) error {
		subjects, err := e.registry.Subjects(ctx, deleted)
		if err != nil {
			return err
		}
		subjects = slices.DeleteFunc(subjects, func(subject string) bool { return !strings.HasPrefix(subject, prefix) })
		listed := e.listLatestVersions(ctx, prefix, len(subjects))
		rows, err := fetchAll(ctx, subjects, func(ctx context.Context, subject string) (summary, error) {
			if s, ok := listed[subject]; ok {
				return s, nil
			}
			return e.latestVersion(ctx, subject, deleted)
		})
		if err != nil {
			return err
		}
		rows = slices.DeleteFunc(rows, func(s summary) bool { return s.Subject == "" })
		return e.app.Print(rows, func(w io.Writer) {
			cli.Row(w, "SUBJECT", "VERSION", "ID", "FORMAT", "STATE")
			for _, s := range rows {
				cli.Row(w, s.Subject, s.Version, s.ID, s.Format, s.state())
			}
		})
	})
	return cmd
}

// listLatestVersions spares most subjects a request of their own. It omits the soft-deleted ones, and those after an error,
// since not every registry has this listing or permits it.
func (e *env) listLatestVersions(ctx context.Context, prefix string, subjects int) map[string]summary {
	const pageSize, isDeleted = 500, false
	listed := map[string]summary{}
	for offset := 0; offset < subjects; offset += pageSize {
		page, err := e.registry.LatestVersions(ctx, prefix, offset, pageSize)
		if err != nil {
			break
		}
		for _, s := range page {
			listed[s.Subject] = summarize(s, isDeleted)
		}
	}
	return listed
}

// latestVersion returns a subject's latest live version or, with allowDeleted, falls back to a soft-deleted one. It
// returns the zero value if there is none, as when the subject has been deleted since it was listed.
func (e *env) latestVersion(ctx context.Context, subject string, allowDeleted bool) (summary, error) {
	const liveOnly, includeDeleted = false, true
	s, err := e.registry.Version(ctx, subject, schema.LatestVersion, liveOnly)
	isDeleted := registryclient.IsNotFound(err)
	if isDeleted && allowDeleted {
		s, err = e.registry.Version(ctx, subject, schema.LatestVersion, includeDeleted)
	}
	if registryclient.IsNotFound(err) {
		return summary{}, nil
	}
	return summarize(s, isDeleted), err
}

func describeCommand(e *env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "describe SUBJECT", Short: "Show a subject's versions, compatibility level and mode", Args: cli.Positional("SUBJECT"),
		Example: "  pawl schema describe orders-value",
	}
	cmd.RunE = e.run(func(ctx context.Context, subject string) error {
		all, live, err := e.registry.Versions(ctx, subject)
		if err != nil {
			return err
		}
		versions, err := fetchAll(ctx, all, func(ctx context.Context, version int32) (summary, error) {
			const includeDeleted = true
			s, err := e.registry.Version(ctx, subject, version, includeDeleted)
			return summarize(s, !slices.Contains(live, version)), err
		})
		if err != nil {
			return err
		}
		level, err := e.level(ctx, subject)
		if err != nil {
			return err
		}
		mode, err := e.mode(ctx, subject)
		if err != nil {
			return err
		}
		result := map[string]any{"subject": subject, "compatibility": level, "mode": mode, "versions": versions}
		return e.app.Print(result, func(w io.Writer) {
			cli.Row(w, "subject", subject)
			cli.Row(w, "compatibility", level)
			cli.Row(w, "mode", mode)
			fmt.Fprintln(w)
			cli.Row(w, "VERSION", "ID", "FORMAT", "STATE", "REFERENCES")
			for _, s := range versions {
				var references []string
				for _, ref := range s.References {
					references = append(references, fmt.Sprintf("%s=%s:%d", ref.Name, ref.Subject, ref.Version))
				}
				cli.Row(w, s.Version, s.ID, s.Format, s.state(), cmp.Or(strings.Join(references, " "), "-"))
			}
		})
	})
	return cmd
}

func getCommand(e *env) *cobra.Command {
	var version versionFlag
	var id int32
	var guid string
	cmd := &cobra.Command{
		Use: "get [SUBJECT]", Short: "Print a schema", Args: optionalSubject,
		Long: "Print the text of a schema. With --json, print the registry's description, which has its references, metadata and rules.",
		Example: `  pawl schema get orders-value
  pawl schema get orders-value --version 2
  pawl schema get --id 7`,
	}
	cmd.Flags().Var(&version, "version", "version of the subject, which may be soft-deleted (default latest)")
	cmd.Flags().Int32Var(&id, "id", 0, "get the schema with this id")
	cmd.Flags().StringVar(&guid, "guid", "", "get the schema with this GUID")
	cmd.RunE = e.run(func(ctx context.Context, subject string) (err error) {
		var s registryclient.Schema
		hasID, hasGUID := cmd.Flags().Changed("id"), guid != ""
		switch {
		case subject != "" && !hasID && !hasGUID:
			includeDeleted := version > 0
			s, err = e.registry.Version(ctx, subject, int32(cmp.Or(version, schema.LatestVersion)), includeDeleted)
		case subject != "" || hasID == hasGUID || version != 0:
			return cli.Usage("want one of SUBJECT, --id and --guid, and --version only with SUBJECT")
		case hasID:
			s, err = e.registry.SchemaByID(ctx, schema.ID(id))
		default:
			s, err = e.registry.SchemaByGUID(ctx, guid)
		}
		if err != nil {
			return err
		}
		s.Type = s.Format()
		return e.app.Print(s, func(io.Writer) {
			fmt.Fprintln(e.app.Out, strings.TrimSuffix(s.Text, "\n")) // a table's writer would replace its tabs
		})
	})
	return cmd
}
