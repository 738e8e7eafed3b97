package controller

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/metadata/impact"
	"github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/advice"
)

// DeleteTopics
//
// Behavior:
//   - Each topic succeeds or fails on its own.
//   - A topic that occurs twice, by name or by id, is not deleted. It has one entry in
//     the response, with INVALID_REQUEST.
//   - With delete.topic.enable=false every topic fails with TOPIC_DELETION_DISABLED, or
//     before v3 with INVALID_REQUEST.
//   - The schema registry's topic is POLICY_VIOLATION, unless the request is a reset.
//
// Versions:
//   - v5 adds the error message.
//   - v6 also accepts topic ids (KIP-516). An entry must have either a name or an id. An
//     unknown id is UNKNOWN_TOPIC_ID. The response has both name and id if they are
//     known.

func init() { handle((*Controller).DeleteTopics) }

// DeleteTopics handles a DeleteTopics request.
func (c *Controller) DeleteTopics(image metadata.Image, req *kmsg.DeleteTopicsRequest) Result {
	resp := kmsg.NewPtrDeleteTopicsResponse()
	resp.Version = req.Version
	resp.Topics = []kmsg.DeleteTopicsResponseTopic{}
	entries := req.Topics
	if req.Version < 6 {
		entries = make([]kmsg.DeleteTopicsRequestTopic, len(req.TopicNames))
		for i := range entries {
			entries[i].Topic = &req.TopicNames[i]
		}
	}
	if !c.cfg.Broker.DeleteTopics() {
		errDisabled := metadata.ErrTopicDeletionDisabled
		if req.Version < 3 {
			errDisabled = metadata.ErrInvalidRequest
		}
		return Result{Response: wire.ErrorResponse(req, fmt.Errorf("%w: delete.topic.enable is false", errDisabled))}
	}

	occurrences := map[topicReference]int{}
	for i := range entries {
		occurrences[referenceOf(&entries[i])]++
	}
	d := c.newDraft(image)
	inResponse := map[topicReference]bool{}
	for i := range entries {
		ref := referenceOf(&entries[i])
		t := kmsg.NewDeleteTopicsResponseTopic()
		t.Topic, t.TopicID = entries[i].Topic, ref.id
		topic, err := ref.find(image)
		switch {
		case !ref.isValid(): // find has returned the error
		case inResponse[ref]:
			continue
		case occurrences[ref] > 1:
			err = errTopicRepeated
		case err != nil: // the topic does not exist
		// The next two cases handle a topic that is listed both by name and by id.
		case !ref.hasName && occurrences[topicReference{hasName: true, name: topic.Name}] == 1:
			continue // the entry with the name reports the repetition
		case ref.hasName && occurrences[topicReference{id: topic.ID}] > 0:
			t.TopicID = topic.ID
			err = errTopicRepeated
		case topic.Name == metadata.Schemas && !registrywire.IsReset(req):
			t.Topic, t.TopicID = &topic.Name, topic.ID
			err = errNeedsReset
		default:
			t.Topic, t.TopicID = &topic.Name, topic.ID
			record, notice := c.deletionRecord(image, topic)
			acls := d.dropDeletedACLs(topic, record)
			if err = d.addWithQuota(int(topic.Partitions), slices.Concat(d.fenceDeletedMirror(image, topic), []metadata.Record{record}, acls)...); err == nil {
				if wire.AsksForEffects(&entries[i].UnknownTags) {
					trash := c.trashFor(image, topic)
					setEffects(&t.UnknownTags, impact.DeleteTopic(topic.Name, trash))
					if trash > impact.NoTrash {
						notice = "" // the effect says the same
					}
				}
				if len(acls) > 0 {
					notice = strings.TrimSuffix("the grants that the link had copied for the mirror are removed, until it mirrors the topic again; "+notice, "; ")
				}
				setTrashNotice(&t.UnknownTags, notice)
			}
		}
		inResponse[ref] = true
		t.ErrorCode, t.ErrorMessage = wire.Code(err), wire.Message(err)
		resp.Topics = append(resp.Topics, t)
	}
	return Result{Records: d.records, Response: resp}
}

var errNeedsReset = advice.Errorf("%w: %s holds the schema registry, whose ids would be issued again; to reset it, run `pawl topic delete %[2]s --force`",
	metadata.ErrPolicyViolation, metadata.Schemas)

var errTopicRepeated = fmt.Errorf("%w: the topic occurs more than once in the request", metadata.ErrInvalidRequest)

// topicReference is an entry of a DeleteTopics request.
type topicReference struct {
	hasName bool
	name    string
	id      metadata.TopicID
}

func referenceOf(t *kmsg.DeleteTopicsRequestTopic) topicReference {
	if t.Topic == nil {
		return topicReference{id: t.TopicID}
	}
	return topicReference{hasName: true, name: *t.Topic, id: t.TopicID}
}

// isValid reports whether the entry has exactly one of a name and an id.
func (r topicReference) isValid() bool {
	hasID := r.id != metadata.TopicID{}
	return r.hasName != hasID
}

func (r topicReference) find(image metadata.Image) (*metadata.Topic, error) {
	switch {
	case !r.isValid() && r.hasName:
		return nil, fmt.Errorf("%w: both a topic name and an id are given: %s and %s", metadata.ErrInvalidRequest, r.name, r.id)
	case !r.isValid():
		return nil, fmt.Errorf("%w: a topic has neither name nor id", metadata.ErrInvalidRequest)
	case !r.hasName:
		if t, ok := image.LiveTopicByID(r.id); ok {
			return t, nil
		}
		return nil, fmt.Errorf("%w: %s", metadata.ErrUnknownTopicID, r.id)
	}
	if t, ok := image.Topic(r.name); ok {
		return t, nil
	}
	return nil, fmt.Errorf("%w: %s", metadata.ErrUnknownTopic, r.name)
}
