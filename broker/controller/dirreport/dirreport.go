// Package dirreport encodes what a broker tells the controller about its data directories, in a
// tag of its registration and heartbeats. Kafka uses AssignReplicasToDirs and OfflineLogDirs for
// this (KIP-858); one message lets the controller apply both in a known order.
//
// An assignment says which of the broker's directories holds a replica. The controller records it in the
// metadata at the broker's request.
package dirreport

import (
	"encoding/binary"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// Tag holds an encoded Report.
const Tag = wire.FirstTag + 80

// MaxAssignments bounds the assignments of one report.
const MaxAssignments = 1000

// Report is a broker's directories and the changes of assignment that it asks for. The controller
// applies all of it or none.
type Report struct {
	// Version is the version of the broker's metadata.LogDirs record in the broker's own metadata image, or
	// 0 if there is none. With it the controller can ignore a delayed report.
	Version     int64
	Dirs        []metadata.LogDir // at least one
	Assignments []Assignment
}

// Assignment asks for a replica to be assigned to Dir, which is zero for the first directory.
type Assignment struct {
	Topic metadata.TopicID
	Index int32
	// LeaderEpoch is the partition's leader epoch as the broker knows it. It keeps a delayed request from
	// applying to a replica that the broker has been given since.
	LeaderEpoch record.LeaderEpoch
	Dir         metadata.DirID
}

const (
	// An encoded report is a header (Version, and the number of directories), the directories (id and flags),
	// and then assignments (topic id, partition, leader epoch, directory id) up to its end.
	headerBytes     = 8 + 1
	dirBytes        = 16 + 1
	assignmentBytes = 16 + 4 + 4 + 16

	offlineFlag = 1
	fullFlag    = 2
)

// Encode returns the value of Tag.
func (r *Report) Encode() []byte {
	b := binary.BigEndian.AppendUint64(nil, uint64(r.Version))
	b = append(b, byte(len(r.Dirs)))
	for _, d := range r.Dirs {
		var flags byte
		if d.Offline {
			flags |= offlineFlag
		}
		if d.Full {
			flags |= fullFlag
		}
		b = append(b, d.ID[:]...)
		b = append(b, flags)
	}
	for _, a := range r.Assignments {
		b = append(b, a.Topic[:]...)
		b = binary.BigEndian.AppendUint32(b, uint32(a.Index))
		b = binary.BigEndian.AppendUint32(b, uint32(a.LeaderEpoch))
		b = append(b, a.Dir[:]...)
	}
	return b
}

// Decode is the inverse of Encode. It reports false if b is malformed.
func Decode(b []byte) (*Report, bool) {
	if len(b) < headerBytes {
		return nil, false
	}
	r := &Report{Version: int64(binary.BigEndian.Uint64(b))}
	dirCount := int(b[8])
	b = b[headerBytes:]
	rest := len(b) - dirCount*dirBytes // the bytes of the assignments
	if dirCount == 0 || rest < 0 || rest%assignmentBytes != 0 || rest/assignmentBytes > MaxAssignments {
		return nil, false
	}
	for range dirCount {
		flags := b[16]
		if flags > offlineFlag|fullFlag {
			return nil, false
		}
		r.Dirs = append(r.Dirs, metadata.LogDir{ID: metadata.DirID(b[:16]), Offline: flags&offlineFlag != 0, Full: flags&fullFlag != 0})
		b = b[dirBytes:]
	}
	for ; len(b) > 0; b = b[assignmentBytes:] {
		r.Assignments = append(r.Assignments, Assignment{
			Topic:       metadata.TopicID(b[:16]),
			Index:       int32(binary.BigEndian.Uint32(b[16:])),
			LeaderEpoch: record.LeaderEpoch(binary.BigEndian.Uint32(b[20:])),
			Dir:         metadata.DirID(b[24:assignmentBytes]),
		})
	}
	// The first directory holds the metadata log, and a node does not run without it.
	if r.Dirs[0].Offline {
		return nil, false
	}
	return r, true
}

// CanRestoreFromOtherReplica reports whether a node's offline replica may be replaced by an empty one, which needs
// another replica that is known to have all committed records.
func CanRestoreFromOtherReplica(p *metadata.Partition, node metadata.NodeID) bool {
	return p.CanSpare(node)
}
