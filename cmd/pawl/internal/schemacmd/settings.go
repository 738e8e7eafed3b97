package schemacmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/registryclient"
	"github.com/pawlbroker/pawl/internal/sys/terminal"
)

// This file has the commands compatibility and mode. The registry has a global value of each, which a
// subject can override.

const (
	readWrite  = "READWRITE"
	importMode = "IMPORT"
)

// setting is the compatibility level or the mode that applies to a subject.
type setting struct {
	Value  string `json:"value"`
	Source string `json:"source"` // "subject" or "global"
}

func (s setting) String() string { return fmt.Sprintf("%s (%s)", s.Value, s.Source) }

// getFunc returns the setting of a subject, or of registryclient.Global.
type getFunc func(ctx context.Context, subject string) (setting, error)

// setFunc sets a value, or removes it if it is empty.
type setFunc func(ctx context.Context, subject, value string) error

// inEffect returns the subject's own value, or if that is empty the effective one.
func inEffect(ctx context.Context, subject string, own, effective func(context.Context, string) (string, error)) (setting, error) {
	if subject != registryclient.Global {
		if value, err := own(ctx, subject); value != "" || err != nil {
			return setting{value, "subject"}, err
		}
	}
	value, err := effective(ctx, subject)
	return setting{value, "global"}, err
}

func (e *env) level(ctx context.Context, subject string) (setting, error) {
	return inEffect(ctx, subject, e.ownLevel, e.registry.EffectiveLevel)
}

func (e *env) mode(ctx context.Context, subject string) (setting, error) {
	return inEffect(ctx, subject, e.registry.Mode, e.registry.EffectiveMode)
}

func compatibilityCommand(e *env) *cobra.Command {
	cmd := &cobra.Command{
		Use: "compatibility [SUBJECT]", Short: "Show or set the compatibility level of a subject, or the global one",
		Long: `Show or set the compatibility level of a subject, or the global one.

  BACKWARD  a new schema must read the data of the latest version
  FORWARD   the latest version must read the data of a new schema
  FULL      both
  NONE      no check

With _TRANSITIVE, as in FULL_TRANSITIVE, the rule applies to all versions.`,
		Example: `  pawl schema compatibility --set FULL
  pawl schema compatibility orders-value --set NONE
  pawl schema compatibility orders-value --unset`,
	}
	levels := strings.Fields("NONE BACKWARD BACKWARD_TRANSITIVE FORWARD FORWARD_TRANSITIVE FULL FULL_TRANSITIVE")
	e.defineSetting(cmd, levels, e.level, e.setLevel)
	return cmd
}

func (e *env) ownLevel(ctx context.Context, subject string) (string, error) {
	settings, err := e.registry.Settings(ctx, subject)
	level, _ := settings[registryclient.LevelKey].(string)
	return level, err
}

func (e *env) setLevel(ctx context.Context, subject, level string) error {
	if level != "" {
		return e.registry.UpdateSettings(ctx, subject, registryclient.Settings{registryclient.LevelKey: level})
	}
	// The API removes only a whole config, so its other keys are set again.
	settings, err := e.registry.Settings(ctx, subject)
	if err != nil {
		return err
	}
	delete(settings, registryclient.LevelKey)
	return replaceSettings(ctx, e.registry, subject, settings)
}

func replaceSettings(ctx context.Context, registry *registryclient.Client, subject string, settings registryclient.Settings) error {
	if err := registry.DeleteSettings(ctx, subject); err != nil || len(settings) == 0 {
		return err
	}
	return registry.UpdateSettings(ctx, subject, settings)
}

func modeCommand(e *env) *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use: "mode [SUBJECT]", Short: "Show or set the mode of a subject, or the global one",
		Long: `Show or set the mode of a subject, or the global one.

  READWRITE          schemas can be registered and deleted
  READONLY           they cannot
  READONLY_OVERRIDE  as the global mode, READONLY whatever the subjects' modes are
  IMPORT             a schema is registered with a given id and version, and without a compatibility check`,
		Example: `  pawl schema mode --set READONLY
  pawl schema mode orders-value --unset`,
	}
	cmd.Flags().BoolVar(&force, "force", false, "allow --set IMPORT although schemas exist")
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		if force && !strings.EqualFold(cmd.Flag("set").Value.String(), importMode) {
			return cli.Usage("--force needs --set IMPORT")
		}
		return nil
	}
	set := func(ctx context.Context, subject, mode string) error {
		err := e.registry.SetMode(ctx, subject, mode, force)
		if mode == importMode && !force && registryclient.HasCode(err, registryclient.NotPermitted) {
			return fmt.Errorf("%w: add --force", err)
		}
		return err
	}
	e.defineSetting(cmd, []string{readWrite, "READONLY", "READONLY_OVERRIDE", importMode}, e.mode, set)
	return cmd
}

// defineSetting makes cmd change a setting if --set or --unset is given, and then show it.
func (e *env) defineSetting(cmd *cobra.Command, values []string, get getFunc, set setFunc) {
	var value string
	var unset bool
	cmd.Args = optionalSubject
	cmd.Flags().StringVar(&value, "set", "", "the new value")
	cmd.Flags().BoolVar(&unset, "unset", false, "make the subject follow the global value")
	cmd.RunE = e.run(func(ctx context.Context, subject string) error {
		hasValue := cmd.Flags().Changed("set")
		switch {
		case hasValue && !slices.Contains(values, strings.ToUpper(value)):
			return cli.Usage("--set %q: want one of %s", value, strings.Join(values, ", "))
		case unset && (hasValue || subject == registryclient.Global):
			return cli.Usage("--unset needs SUBJECT, and excludes --set")
		case hasValue || unset:
			if err := set(ctx, subject, strings.ToUpper(value)); err != nil {
				return err
			}
		}
		s, err := get(ctx, subject)
		if err != nil {
			return err
		}
		if hasValue && subject != registryclient.Global {
			// The setting has been changed, so a failure of this request is not the command's.
			if _, _, err := e.registry.Versions(ctx, subject); registryclient.IsNotFound(err) {
				fmt.Fprintf(e.app.Err, "note: subject %s has no versions\n", terminal.Quote(subject))
			}
		}
		return e.app.Print(s, func(w io.Writer) { cli.Row(w, s) })
	})
}
