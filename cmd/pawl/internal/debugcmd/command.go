// Package debugcmd implements pawl debug bundle. A bundle is a zip file of parts, most of which are the output of
// another command. It has no secrets or records because none of those commands receives any from the brokers.
package debugcmd

import (
	"archive/zip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"time"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/internal/sys/terminal"
)

// totalTimeouts limits the whole command, as a multiple of --timeout.
const totalTimeouts = 6

// Command is `pawl debug`. newRoot returns the tree of all commands.
func Command(a *cli.App, newRoot func(*cli.App) *cobra.Command) *cobra.Command {
	var out string
	bundle := &cobra.Command{
		Use: "bundle", Short: "Write a cluster's state to a zip file", Args: cli.Positional(),
		Long: fmt.Sprintf(`Write a cluster's health, measurements, settings, ACLs, topics, groups, transactions, links and clients to a zip file.
It has names and addresses, but no passwords, keys, records or logs. Up to %d topics and groups each are described.

The command stops after %d times --timeout. What it could not gather is in manifest.json, with the reason.
Exits with 1 if it gathered nothing.`, maxDescribed, totalTimeouts),
		Example: "  pawl debug bundle --out pawl-debug.zip",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if out == "" {
				return cli.Usage("--out is missing: want a new file, such as pawl-debug.zip")
			}
			seeds, _, err := a.ClientOptions()
			if err != nil {
				return err
			}
			collect := func() []*part {
				timeout, _ := cmd.Flags().GetDuration("timeout") // App.ClientFlags has defined it
				ctx, cancel := context.WithTimeout(cmd.Context(), totalTimeouts*timeout)
				defer cancel()
				return collector{a, newRoot}.collect(ctx, seeds)
			}
			if out == "-" {
				return stream(a, collect)
			}
			f, err := os.OpenFile(out, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
			if err != nil {
				return err
			}
			parts := collect()
			if err := errors.Join(writeZip(f, parts), f.Close()); err != nil {
				os.Remove(out)
				return err
			}
			return report(a, out, parts)
		},
	}
	bundle.Flags().StringVar(&out, "out", "", "the zip `file`, which must not exist, or - for standard output")
	a.ClientFlags(bundle)
	cmd := &cobra.Command{Use: "debug", Short: "Gather what a bug report needs", Example: bundle.Example}
	cli.RequireSubcommand(cmd)
	cmd.AddCommand(bundle)
	return cmd
}

// stream writes a bundle to standard output, and the report to standard error.
func stream(a *cli.App, collect func() []*part) error {
	if terminal.IsTerminal(a.Out) {
		return cli.Usage("--out -: standard output is a terminal; redirect it to a file, and run docker exec or kubectl exec without -t")
	}
	parts := collect()
	if err := writeZip(a.Out, parts); err != nil {
		return err
	}
	a.Out = a.Err
	return report(a, "standard output", parts)
}

func writeZip(w io.Writer, parts []*part) error {
	now := time.Now().UTC()
	manifest, _ := json.MarshalIndent(map[string]any{
		"time": now, "program": cli.BuildVersion(), "platform": runtime.GOOS + "/" + runtime.GOARCH, "parts": parts,
	}, "", "  ") // all of these can be encoded
	archive := zip.NewWriter(w)
	for _, p := range append(parts, &part{File: "manifest.json", Gathered: true, content: manifest}) {
		if !p.Gathered {
			continue
		}
		f, err := archive.CreateHeader(&zip.FileHeader{Name: p.File, Method: zip.Deflate, Modified: now})
		if err == nil {
			_, err = f.Write(p.content)
		}
		if err != nil {
			return err
		}
	}
	return archive.Close()
}

func report(a *cli.App, out string, parts []*part) error {
	missing, partial := []string{}, []string{}
	for _, p := range parts {
		if !p.Gathered {
			missing = append(missing, p.File)
		} else if p.Partial {
			partial = append(partial, p.File)
		}
	}
	gathered := len(parts) - len(missing)
	if gathered == 0 {
		return fmt.Errorf("gathered nothing, so %s has only the version and the errors: %s", out, parts[0].Messages)
	}
	result := map[string]any{"file": out, "gathered": gathered, "missing": missing, "partial": partial}
	return a.Print(result, func(w io.Writer) {
		for _, file := range missing {
			fmt.Fprintln(w, "could not gather", file)
		}
		for _, file := range partial {
			fmt.Fprintln(w, "could not gather all of", file)
		}
		fmt.Fprintf(w, "wrote %s with %d of %d parts; its manifest.json has the details\n", out, gathered, len(parts))
	})
}
