package registry

import (
	"context" //pawl:allow sync contexts are only passed on to Send and Backoff
	"errors"
	"fmt"
	"strings"

	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/registry/schema"
)

// Registration is optimistic. The client reads the subject, checks the schema against it, and sends the schema together
// with the state that it has read. If that has changed, the coordinator responds with rw.Stale, and the client starts again.

// Register adds a schema to its subject if it is compatible. If an undeleted version has the schema already, Register
// returns that version, even if the subject's mode forbids writes. The bool reports whether this call has, or may have,
// added the version.
func (c *Client) Register(ctx context.Context, s Submission) (Registered, bool, error) {
	var found Registered
	wrote := false
	err := c.repeat(ctx, func() error {
		cand, err := c.prepare(ctx, s)
		if err != nil {
			return err
		}
		const includeDeleted = false
		found, err = c.find(ctx, cand, includeDeleted)
		if !errors.Is(err, schema.ErrNotFound) {
			return err
		}
		found, err = c.commit(ctx, cand)
		wrote = wrote || err == nil || errors.Is(err, ErrOutcomeUnknown)
		return err
	})
	return found, wrote, err
}

// commit checks a new candidate, and registers it unless what the check has read has changed since.
func (c *Client) commit(ctx context.Context, cand *candidate) (Registered, error) {
	err := c.checkNew(ctx, cand)
	if errors.Is(err, schema.ErrNotFound) {
		return Registered{}, rw.Errorf(rw.Stale, "A version of subject '%s' was deleted during the registration", cand.subject)
	}
	if rw.CodeOf(err) != 0 { // a rejection by the registry's rules
		return Registered{}, c.confirmRejection(ctx, cand, err)
	}
	if err != nil {
		return Registered{}, err
	}
	return c.callForVersion(ctx, rw.Request{
		Op: rw.OpRegister, Subject: cand.subject, Schema: rw.Schema{GUID: GUIDOf(cand.content), Content: cand.content},
		Expected: cand.state, IDs: idsOf(cand.targets),
	})
}

func (c *Client) checkNew(ctx context.Context, cand *candidate) error {
	if err := cand.state.CheckMode(rw.ReadWrite); err != nil {
		return err
	}
	if cand.registerErr != nil {
		return cand.registerErr
	}
	if err := c.inherit(ctx, cand); err != nil {
		return err
	}
	problems, err := c.compare(ctx, cand, rw.Live(cand.state.Versions))
	if err != nil || len(problems) == 0 {
		return err
	}
	return rw.Errorf(rw.Incompatible, "Schema being registered is incompatible with an earlier schema for subject %q at the level %s, details: %s",
		cand.subject, cand.settings.Compatibility, strings.Join(problems, "; "))
}

// confirmRejection returns rejection if the subject is unchanged. Otherwise the rejection may combine what was read
// from different states, and the registration starts again.
func (c *Client) confirmRejection(ctx context.Context, cand *candidate, rejection error) error {
	state, err := c.Subject(ctx, cand.subject)
	switch {
	case err != nil:
		return err
	case !state.Equal(cand.state):
		return rw.Errorf(rw.Stale, "Subject '%s' has changed during the registration", cand.subject)
	}
	return rejection
}

// repeat runs an idempotent operation until it is not stale and, unless AtMostOnce is set, its outcome is known.
func (c *Client) repeat(ctx context.Context, operation func() error) error {
	var unknown error // of the last attempt whose response was lost
	for retry := 0; ; retry++ {
		err := operation()
		lost := errors.Is(err, ErrOutcomeUnknown)
		stale := rw.CodeOf(err) == rw.Stale
		if lost {
			unknown = err
		}
		mayRetry := stale || (lost && !c.AtMostOnce)
		if mayRetry && c.Backoff(ctx, retry) == nil {
			continue
		}
		switch {
		case unknown != nil && (stale || errors.Is(err, ErrUnavailable)):
			return unknown // ErrUnavailable would claim that nothing has changed
		case stale:
			return fmt.Errorf("%w: %v", ErrUnavailable, err)
		}
		return err
	}
}

// Import adds a version with the id that another registry has given it, to a subject in the import mode. The text is
// stored as it is, and compatibility is not checked. A version of 0 means the next, and a zero GUID the computed one.
func (c *Client) Import(ctx context.Context, subject string, version int32, s rw.Schema) (Registered, error) {
	content, err := checkContent(subject, s.Content)
	if err != nil {
		return Registered{}, err
	}
	// The settings are not needed. A connection that is already broken fails this read, which is safe to retry, rather
	// than the import, whose outcome would be unknown.
	if _, err := c.Settings(ctx, subject); err != nil {
		return Registered{}, err
	}
	source, _, err := c.resolveAndPin(ctx, content)
	if err != nil {
		return Registered{}, err
	}
	if _, err := c.parse(source); err != nil {
		return Registered{}, err
	}
	s.Content = content
	if s.GUID == (schema.GUID{}) {
		s.GUID = GUIDOf(content)
	}
	var imported Registered
	err = c.repeat(ctx, func() (err error) {
		imported, err = c.callForVersion(ctx, rw.Request{Op: rw.OpImport, Subject: subject, Version: version, Schema: s})
		return err
	})
	return imported, err
}
