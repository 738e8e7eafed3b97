package metalog

import (
	"github.com/pawlbroker/pawl/broker/metadata"
)

// This file keeps the released names of declarations that have been renamed.

// Deprecated: Use Completion.
type Kept = Completion

// Deprecated: Use OperationID.
type Promise = OperationID

// Deprecated: Use RemoveMember.
func (l *Log) Forget(node metadata.NodeID, out *Out) bool { return l.RemoveMember(node, out) }

// Deprecated: Use ProposedImage.
func (l *Log) Scratch() metadata.Image { return l.ProposedImage() }
