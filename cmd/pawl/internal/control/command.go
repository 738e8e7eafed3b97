package control

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
)

const help = `Inject a fault into the cluster of pawl dev --control, and return once it is in force. PAWL_CONTROL and
PAWL_CONTROL_TOKEN must have the values that pawl dev printed. ACTION is one of:

  kill, stop, pause, isolate, restart   the node that --node, --leader or --coordinator selects
  move-leader                           move the --leader of a partition to another replica, or to --node
  rebalance                             remove all members of --group, so that they must rejoin
  delay                                 hold requests for --delay
  error                                 fail the requests of --api with --error
  lose-response                         close the connection once a request has taken effect
  registry-outage, proxy-outage         fail HTTP requests with status 503
  list                                  show how often each fault was hit
  heal                                  end all faults, and wait until the cluster is healthy

--api, --topic, --partition and --client-id select the requests of delay, error and lose-response. Those faults and the
outages last for --count or --duration, and otherwise until heal.`

// Command is `pawl fault`.
func Command(a *cli.App) *cobra.Command {
	fields := pflag.NewFlagSet("", pflag.ContinueOnError)
	fields.Int("node", 0, "`id` of a node")
	fields.String("leader", "", "the leader of `TOPIC/PARTITION`")
	fields.String("coordinator", "", "the coordinator of this `group`")
	fields.String("group", "", "group to rebalance")
	fields.String("api", "", "select the requests of this API, such as Produce")
	fields.String("topic", "", "select the requests for this topic")
	fields.Int("partition", 0, "select the requests for the partition of --topic with this `index`")
	fields.String("client-id", "", "select the requests with this client id")
	fields.String("error", "", "Kafka error, such as NOT_ENOUGH_REPLICAS")
	fields.String("delay", "", "`time` for which each request is held")
	fields.Int("count", 0, "end the fault after this many requests")
	fields.String("duration", "", "end the fault after this `time`")
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "fault ACTION",
		Short: "Inject a chosen fault into a test cluster",
		Long:  help,
		Example: `  pawl fault kill --leader orders/0
  pawl fault error --api Produce --topic orders --error NOT_ENOUGH_REPLICAS --count 3
  pawl fault list
  pawl fault heal`,
		Args: cli.Positional("ACTION"),
		RunE: func(cmd *cobra.Command, args []string) error {
			body := map[string]any{}
			fields.VisitAll(func(f *pflag.Flag) {
				var value any = f.Value.String()
				if f.Value.Type() == "int" {
					value = json.Number(f.Value.String())
				}
				if f.Changed {
					body[strings.ReplaceAll(f.Name, "-", "_")] = value
				}
			})
			return run(cmd.Context(), a, args[0], body, asJSON)
		},
	}
	cmd.Flags().AddFlagSet(fields)
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the response of the HTTP API")
	return cmd
}

func run(ctx context.Context, a *cli.App, action string, fields map[string]any, asJSON bool) (err error) {
	var response []byte
	faults := make([]fault, 1)
	switch {
	case (action == "list" || action == "heal") && len(fields) > 0:
		return cli.Usage("%s applies to all faults, and takes only --json", action)
	case action == "list":
		response, err = call(ctx, a, http.MethodGet, "/faults", nil, &faults)
	case action == "heal":
		response, err = call(ctx, a, http.MethodPost, "/heal", nil, new(map[string]bool))
	default:
		fields["fault"] = action
		body, _ := json.Marshal(fields) // it has only strings and numbers
		response, err = call(ctx, a, http.MethodPost, "/faults", body, &faults[0])
	}
	if err != nil {
		return err
	}
	return a.Print(nil, func(w io.Writer) {
		switch {
		case asJSON:
			w.Write(response)
		case action == "heal":
			fmt.Fprintln(w, "healthy: every node serves clients, and every replica is in sync")
		default:
			cli.Row(w, "ID", "HITS", "ACTIVE", "FAULT")
			for _, f := range faults {
				spec, _ := json.Marshal(f.spec)
				active := fmt.Sprint(f.Active)
				if kinds[f.Fault].onNode != nil {
					active = "-" // it selects no requests, but may be in force
				}
				fmt.Fprintf(w, "%d\t%d\t%s\t%s\n", f.ID, f.Hits, active, spec)
			}
		}
	})
}

// call returns the body of a successful response, and also decodes it into result.
func call(ctx context.Context, a *cli.App, method, path string, body []byte, result any) ([]byte, error) {
	url, token := a.Getenv("PAWL_CONTROL"), a.Getenv("PAWL_CONTROL_TOKEN")
	req, err := http.NewRequestWithContext(ctx, method, strings.TrimSuffix(url, "/")+path, bytes.NewReader(body))
	if err != nil || url == "" || token == "" {
		return nil, cli.Usage("set PAWL_CONTROL and PAWL_CONTROL_TOKEN to the values that pawl dev --control prints")
	}
	req.Header.Set("Authorization", "Bearer "+token)
	client := http.Client{Timeout: 5 * time.Minute} // beyond the server's own limits
	resp, err := client.Do(req)
	if err != nil {
		return nil, fmt.Errorf("no response from pawl dev --control: %w", err)
	}
	defer resp.Body.Close()
	response, err := io.ReadAll(io.LimitReader(resp.Body, 2*maxFaults*maxRequestBytes))
	if resp.StatusCode == http.StatusOK {
		return response, cmp.Or(err, json.Unmarshal(response, result))
	}
	failure := errorBody{url + " responded with " + resp.Status}
	json.Unmarshal(response, &failure) // another server's body leaves that message
	if resp.StatusCode == http.StatusBadRequest {
		return nil, cli.Usage("%s", failure.Message)
	}
	return nil, errors.New(failure.Message)
}
