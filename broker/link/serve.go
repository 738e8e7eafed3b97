package link

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
)

// Serve runs an operation that the node has passed to its host, and gives the node the result. Calls may be concurrent
// with each other and with Run, which need not be running.
func (e *Engine) Serve(call linkwire.Call) {
	finish := linkwire.Call{Op: call.Op, Step: linkwire.Finish, Ticket: call.Ticket}
	if err := e.env.Protect(func() { finish.Body = encodeOutcome(e.handle(call)) }); err != nil {
		finish.Body = encodeOutcome(nil, err)
	}
	conn, err := e.env.Connect()
	if err == nil {
		defer conn.Close()
		err = kclient.Retry{If: kclient.Retriable, For: time.Minute}.Do(e.env, func() error {
			_, err := exchange(&kclient.Client{Runtime: e.env, Transport: conn}, int32(e.env.Node), finish)
			return err
		})
	}
	if err != nil && e.env.Sleep(0) == nil {
		e.env.Log.Warn("cannot return the result of a link command", slog.Any("err", err))
	}
}

// withArgs runs an operation on the arguments of a call.
func withArgs[Args, Result any](call linkwire.Call, operation func(Args) (Result, error)) (any, error) {
	var args Args
	decoder := json.NewDecoder(bytes.NewReader(call.Body))
	decoder.DisallowUnknownFields() // an option of a later release must not be ignored
	if err := decoder.Decode(&args); err != nil {
		return nil, fmt.Errorf("%w: %w", kerr.InvalidRequest, err)
	}
	return operation(args)
}

// outcome is the result or the error of an operation, as it travels to the client.
type outcome struct {
	Result    any    `json:",omitempty"`
	Text      string `json:",omitempty"`
	Code      int16  `json:",omitempty"`
	Retriable bool   `json:",omitempty"`
	Source    bool   `json:",omitempty"` // the error is an ErrSource
}

func (o *outcome) Error() string { return o.Text }

// Is matches the error code. Unwrap would also make that code decide whether the error is retriable.
func (o *outcome) Is(target error) bool {
	return target == kerr.ErrorForCode(o.Code) || o.Source && target == ErrSource
}

func encodeOutcome(result any, err error) []byte {
	o := outcome{Result: result}
	if err != nil {
		o = outcome{Text: fmt.Sprintf("%.65536s", err), Retriable: kclient.Retriable(err)}
		o.Source = errors.Is(err, ErrSource)
		if code, ok := errors.AsType[*kerr.Error](err); ok {
			o.Code = code.Code
		}
	}
	text, err := json.Marshal(o)
	if len(text) > linkwire.MaxMessageBytes {
		err = fmt.Errorf("the result has %d bytes; the limit is %d", len(text), linkwire.MaxMessageBytes)
	}
	if err != nil {
		return encodeOutcome(nil, err)
	}
	return text
}

func decodeOutcome(text []byte, result any) error {
	o := &outcome{Result: result}
	switch err := json.Unmarshal(text, o); {
	case err != nil || o.Text == "":
		return err
	case o.Retriable:
		return kclient.Transient(o)
	}
	return o
}
