// Package protocol defines the messages of Maelstrom's kafka workload: one JSON
// object per line, {"src","dest","body"}.
//
// Responses have no extra fields, because an unknown field makes Maelstrom treat
// the operation's outcome as unknown.
package protocol

import (
	"bytes"
	"encoding/json"
	"fmt"
)

// The values of a body's "type" field.
const (
	Init      = "init"
	InitOK    = "init_ok"
	Send      = "send"
	SendOK    = "send_ok"
	Poll      = "poll"
	PollOK    = "poll_ok"
	Commit    = "commit_offsets"
	CommitOK  = "commit_offsets_ok"
	List      = "list_committed_offsets"
	ListOK    = "list_committed_offsets_ok"
	ErrorType = "error"
)

// Code is Maelstrom's error code.
type Code int

// The error codes that a kafka node uses. A definite code guarantees that the request had
// no effect.
const (
	Timeout                Code = 0  // timed out; indefinite
	NotSupported           Code = 10 // unknown request type
	TemporarilyUnavailable Code = 11 // nothing was appended or proposed
	MalformedRequest       Code = 12 // cannot be parsed
	Crash                  Code = 13 // may have taken effect; indefinite
	Abort                  Code = 14 // any other definite failure
)

// Definite reports whether the code guarantees that the request had no effect.
func (c Code) Definite() bool {
	switch c {
	case 1, 10, 11, 12, 14, 20, 21, 22, 30: // all definite codes of Maelstrom's protocol
		return true
	}
	return false
}

// Header holds the fields that all bodies share.
type Header struct {
	Type      string `json:"type"`
	MsgID     int    `json:"msg_id,omitempty"`
	InReplyTo int    `json:"in_reply_to,omitempty"`
}

// InitRequest gives a node its own name and those of all nodes.
type InitRequest struct {
	Header
	NodeID  string   `json:"node_id"`
	NodeIDs []string `json:"node_ids"`
}

// SendRequest appends Msg to Key's log.
type SendRequest struct {
	Header
	Key string          `json:"key"`
	Msg json.RawMessage `json:"msg"`
}

// SendResponse gives the offset of the appended message.
type SendResponse struct {
	Header
	Offset int64 `json:"offset"`
}

// PollRequest requests each key's messages from an offset on.
type PollRequest struct {
	Header
	Offsets map[string]int64 `json:"offsets"`
}

// Entry is one message of a log: [offset, message].
type Entry struct {
	Offset int64
	Msg    json.RawMessage
}

// MarshalJSON encodes the entry as a two-element array.
func (e Entry) MarshalJSON() ([]byte, error) {
	return fmt.Appendf(nil, "[%d,%s]", e.Offset, e.Msg), nil
}

// UnmarshalJSON decodes a two-element array.
func (e *Entry) UnmarshalJSON(data []byte) error {
	var pair []json.RawMessage
	if err := json.Unmarshal(data, &pair); err != nil {
		return err
	}
	if len(pair) != 2 {
		return fmt.Errorf("entry %s: %d elements, want an offset and a message", data, len(pair))
	}
	e.Msg = pair[1]
	return json.Unmarshal(pair[0], &e.Offset)
}

// PollResponse holds consecutive messages of each key. Keys without any are omitted.
type PollResponse struct {
	Header
	Msgs map[string][]Entry `json:"msgs"`
}

// CommitRequest commits the last processed offset of each key.
type CommitRequest struct {
	Header
	Offsets map[string]int64 `json:"offsets"`
}

// ListRequest requests the committed offsets of keys.
type ListRequest struct {
	Header
	Keys []string `json:"keys"`
}

// ListResponse holds the committed offsets. Keys without a commit are omitted.
type ListResponse struct {
	Header
	Offsets map[string]int64 `json:"offsets"`
}

// ErrorResponse reports a failed request. Code says whether it may have taken effect.
type ErrorResponse struct {
	Header
	Code Code   `json:"code"`
	Text string `json:"text"`
}

// Message is the envelope of a body: one line of input or output.
type Message struct {
	Src  string          `json:"src"`
	Dest string          `json:"dest"`
	Body json.RawMessage `json:"body"`
}

// DecodeStrict decodes a body and rejects unknown fields.
func DecodeStrict(data []byte, into any) error {
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.DisallowUnknownFields()
	return dec.Decode(into)
}
