package replication

import (
	"bytes"
	"slices"

	"github.com/pawlbroker/pawl/storage/job"
)

// quorumModel is the model of the metadata quorum's journal on one node, from a recovery until that process exits.
type quorumModel struct {
	durable [][]byte         // the records that recovery has found, and the completed saves
	pending []job.SaveQuorum // submitted saves without a result, oldest first
}

// afterSave returns the records of a journal after a save. It changes neither argument.
func afterSave(records [][]byte, save job.SaveQuorum) [][]byte {
	if save.Replace {
		return save.Records
	}
	return slices.Concat(records, save.Records)
}

func (m *quorumModel) submit(save job.SaveQuorum) {
	save.Records = slices.Clone(save.Records)
	m.pending = append(m.pending, save)
}

// complete applies the result of the oldest pending save. One that finds the disk full must change nothing.
func (m *quorumModel) complete(err error) {
	if err == nil {
		m.durable = afterSave(m.durable, m.pending[0])
	}
	m.pending = m.pending[1:]
}

// allows reports whether a power cut may leave these records: the durable ones, with each pending save whole or absent.
func (m *quorumModel) allows(records [][]byte) bool {
	if len(m.pending) == 0 {
		return slices.EqualFunc(records, m.durable, bytes.Equal)
	}
	without := quorumModel{m.durable, m.pending[1:]}
	with := quorumModel{afterSave(m.durable, m.pending[0]), m.pending[1:]}
	return without.allows(records) || with.allows(records)
}
