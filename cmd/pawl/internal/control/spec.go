// Package control lets a test order faults: it has the HTTP API of pawl dev --control, and its client pawl fault.
package control

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/workloads/chaos/localcluster"
	"github.com/pawlbroker/pawl/workloads/chaos/relay"
)

// spec is the body of POST /faults.
type spec struct {
	Fault       string `json:"fault"`
	Node        int    `json:"node,omitempty"`
	Leader      string `json:"leader,omitempty"`      // TOPIC/PARTITION
	Coordinator string `json:"coordinator,omitempty"` // a group
	Group       string `json:"group,omitempty"`
	API         string `json:"api,omitempty"`
	Topic       string `json:"topic,omitempty"`
	Partition   *int32 `json:"partition,omitempty"` // of Topic
	ClientID    string `json:"client_id,omitempty"`
	Error       string `json:"error,omitempty"`
	Delay       string `json:"delay,omitempty"`
	Count       int    `json:"count,omitempty"`
	Duration    string `json:"duration,omitempty"`
}

// kind is one kind of fault. It has one of onNode, apply, action and service.
type kind struct {
	required, optional string // the fields of a spec, separated by spaces

	onNode  func(*Server, *localcluster.Node) error
	apply   func(*Server, *fault) error
	action  relay.Action // for the selected Kafka requests
	service localcluster.Service
}

const nodeFields, limitFields, selectorFields = "node leader coordinator", "count duration", "topic partition client_id " + limitFields

var kinds = map[string]kind{
	"kill":            {optional: nodeFields, onNode: (*Server).kill},
	"stop":            {optional: nodeFields, onNode: (*Server).stop},
	"pause":           {optional: nodeFields, onNode: (*Server).pause},
	"isolate":         {optional: nodeFields, onNode: (*Server).isolate},
	"restart":         {optional: nodeFields, onNode: (*Server).restart},
	"move-leader":     {required: "leader", optional: "node", apply: (*Server).moveLeader},
	"rebalance":       {required: "group", apply: (*Server).rebalance},
	"delay":           {required: "delay", optional: "api " + selectorFields, action: relay.Hold},
	"error":           {required: "api error", optional: selectorFields, action: relay.Reject},
	"lose-response":   {optional: "api " + selectorFields, action: relay.Drop},
	"registry-outage": {optional: limitFields, service: localcluster.Registry},
	"proxy-outage":    {optional: limitFields, service: localcluster.Proxy},
}

// fault is a valid spec with its state. Its exported fields are the body of a response.
type fault struct {
	ID int `json:"id"`
	spec
	Hits   int  `json:"hits"`
	Active bool `json:"active"` // it selects further requests

	kind            kind
	partition       relay.Partition // of Leader
	key             kmsg.Key        // of API
	err             *kerr.Error
	delay, duration time.Duration
	start           time.Duration // on the relay's clock
	healed          bool
}

// parseFault checks all that does not depend on the cluster.
func parseFault(body []byte) (*fault, error) {
	var fields map[string]any
	if err := json.Unmarshal(body, &fields); err != nil {
		return nil, fmt.Errorf("the body is not a JSON object: %w", err)
	}
	name, _ := fields["fault"].(string)
	k, ok := kinds[name]
	if !ok {
		return nil, fmt.Errorf("unknown fault %q, want one of %s", name, strings.Join(slices.Sorted(maps.Keys(kinds)), ", "))
	}
	delete(fields, "fault")
	if err := k.checkFields(fields); err != nil {
		return nil, fmt.Errorf("%s %w", name, err)
	}
	f := &fault{kind: k}
	if err := json.Unmarshal(body, &f.spec); err != nil {
		if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
			err = fmt.Errorf("%s must have the type %v, not %s", wrong.Field, wrong.Type, wrong.Value)
		}
		return nil, err
	}
	return f, errors.Join(f.parseLeader(), f.parseAPI(), parseDuration("delay", f.Delay, &f.delay), parseDuration("duration", f.Duration, &f.duration))
}

// checkFields also rejects empty values, which would otherwise select everything.
func (k kind) checkFields(fields map[string]any) error {
	allowed := strings.Fields(k.required + " " + k.optional)
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		number, isNumber := fields[name].(float64)
		switch {
		case !slices.Contains(allowed, name):
			return fmt.Errorf("does not take %q, only %s", name, strings.Join(allowed, ", "))
		case fields[name] == nil || fields[name] == "":
			return fmt.Errorf("has an empty %s", name)
		case isNumber && name == "partition" && number < 0:
			return fmt.Errorf("has partition %v, want at least 0", number)
		case isNumber && name != "partition" && number < 1:
			return fmt.Errorf("has %s %v, want at least 1", name, number)
		}
	}
	for name := range strings.FieldsSeq(k.required) {
		if fields[name] == nil {
			return fmt.Errorf("needs a value for %q", name)
		}
	}
	if fields["partition"] != nil && fields["topic"] == nil {
		return errors.New(`needs a value for "topic" to select a partition`)
	}
	if k.onNode != nil && len(fields) != 1 {
		return fmt.Errorf("needs exactly one of %s", strings.Join(allowed, ", "))
	}
	return nil
}

func (f *fault) parseLeader() error {
	if f.Leader == "" {
		return nil
	}
	topic, number, _ := strings.Cut(f.Leader, "/")
	index, err := strconv.ParseUint(number, 10, 31)
	if err != nil || topic == "" {
		return fmt.Errorf("leader %q: want TOPIC/PARTITION, such as orders/0", f.Leader)
	}
	f.partition = relay.Partition{Topic: topic, Index: int32(index)}
	return nil
}

func (f *fault) parseAPI() (err error) {
	if f.API == "" {
		return nil
	}
	if f.key, err = lookupAPI(f.API); err != nil {
		return err
	}
	if f.Topic != "" && !relay.NamesTopics(f.key) {
		return fmt.Errorf("%s requests cannot be selected by topic", f.key.Name())
	}
	if f.Partition != nil && !relay.NamesPartitions(f.key) {
		return fmt.Errorf("%s requests cannot be selected by partition", f.key.Name())
	}
	if f.Error != "" {
		f.err, err = lookupError(f.key, f.Error)
	}
	return err
}

func parseDuration(field, text string, d *time.Duration) (err error) {
	if text == "" {
		return nil
	}
	if *d, err = time.ParseDuration(text); err != nil || *d < time.Millisecond || *d > 24*time.Hour {
		return fmt.Errorf("%s %q: want 1ms to 24h, such as 500ms or 3s", field, text)
	}
	return nil
}
