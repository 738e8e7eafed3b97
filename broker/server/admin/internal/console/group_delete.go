package console

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// deleteGroup deletes an empty group, after a confirmation. Its coordinator writes the audit line.
func deleteGroup(r *request, admin *kadm.Client, body confirmation) (any, error) {
	id, err := r.authorizedGroupID()
	if err != nil {
		return nil, err
	}
	if err := r.caller.Require(kmsg.ACLOperationDelete, groupResource, id); err != nil {
		return nil, err
	}
	if _, err := emptyGroup(r, id); err != nil {
		return nil, err
	}
	const consequence = "the group's offsets cannot be restored, so its consumers may skip records or read them again"
	if err := body.require(id, consequence); err != nil {
		return nil, err
	}
	_, err = admin.DeleteGroup(r.ctx, id)
	if errors.Is(err, kerr.NonEmptyGroup) {
		return nil, kafkaError(err, busyGroup)
	}
	return map[string]string{"id": id}, kafkaError(err, "")
}
