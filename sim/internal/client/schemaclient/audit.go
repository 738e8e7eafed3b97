package schemaclient

import (
	"context" //pawl:allow sync the registry client needs one, which is never cancelled
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/registry"
	"github.com/pawlbroker/pawl/sim/internal/checker/schemas"
)

const auditSubject = "audit"

// Audit reads every subject and id. It then registers a schema, which must get the next id, and deletes it permanently,
// so that the next audit shows whether the highest id is remembered. variant makes that schema unique, so it must
// differ in each call.
func (c *Client) Audit(variant int) error {
	// The broker must reject this deletion, or the reads below contradict the history.
	c.send(context.Background(), &kmsg.DeleteTopicsRequest{TimeoutMillis: 1000,
		TopicNames: []string{metadata.Schemas}, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: new(metadata.Schemas)}}})
	var ops []schemas.Operation
	// Each write with an unknown outcome may have used an id.
	highestID := c.load.highestID + int32(c.load.History.Unresolved())
	for id := range highestID + 1 {
		ops = append(ops, schemas.Operation{Kind: schemas.ReadID, ID: id + 1})
	}
	for _, subject := range append([]string{auditSubject}, subjects...) {
		ops = append(ops, schemas.Operation{Kind: schemas.ReadSubject, Subject: subject})
	}
	ops = append(ops,
		schemas.Operation{Kind: schemas.Register, Subject: auditSubject, Schema: schemas.Schema{Variant: variant}},
		schemas.Operation{Kind: schemas.DeleteSubject, Subject: auditSubject},
		schemas.Operation{Kind: schemas.DeleteSubject, Subject: auditSubject, Permanent: true})
	// These writes roll a small segment, so that compaction reaches the deletion.
	for _, level := range levels {
		ops = append(ops, schemas.Operation{Kind: schemas.SetLevel, Subject: auditSubject, Level: level})
	}
	for _, op := range ops {
		if err := c.doUntilKnown(op); err != nil {
			return fmt.Errorf("%s: %w", op, err)
		}
	}
	return nil
}

// doUntilKnown repeats an operation whose outcome is unknown, as after a change of the coordinator.
func (c *Client) doUntilKnown(op schemas.Operation) error {
	deadline := c.now() + c.retryFor
	mayRepeat := func(err error) bool { return errors.Is(err, registry.ErrOutcomeUnknown) && c.now() < deadline }
	return c.Retry(kclient.Retry{If: mayRepeat}, func() error {
		_, err := c.Do(op)
		return err
	})
}
