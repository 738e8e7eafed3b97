package cluster

import (
	"errors"
	"math/rand/v2"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/broker/quorum/quorumrecovery"
)

// maxRecoveryCalls is about how many file-system calls an offline recovery makes.
const maxRecoveryCalls = 50

// RecoverQuorum runs `pawl recover quorum` on a stopped machine that is kept from restarting (HeldDown). The power may
// fail during the first attempts. It returns the data directory as it was first read. If image is not nil, it replaces
// the node's metadata, as if the node had received no later entries.
func (m *Machine) RecoverQuorum(rng *rand.Rand, image *metadata.Image) (found *quorumrecovery.Directory) {
	m.cluster.quorumRecovered = true
	m.runOffline(rng, quorumrecovery.ErrNotNeeded, func(d *quorumrecovery.Directory) error {
		if image != nil {
			d.Image = *image
		}
		if found == nil {
			found = d
		}
		return d.Recover(m.Wall())
	})
	return found
}

// discardMetadataLog discards the node's metadata log, as the operator is told to when a node stops with
// broker.ErrSuperseded. The node can then join the recovered quorum.
func (m *Machine) discardMetadataLog() {
	m.cluster.Count("node rejoined a recovered quorum")
	m.runOffline(m.stream("rejoin"), quorum.ErrNoLog, (*quorumrecovery.Directory).DiscardMetadataLog)
}

// runOffline applies change to the metadata log of a stopped node. It cuts the power during up to three
// attempts and retries. After an interrupted attempt errAlreadyDone is accepted, since it means that the
// change was already made.
func (m *Machine) runOffline(rng *rand.Rand, errAlreadyDone error, change func(*quorumrecovery.Directory) error) {
	c := m.cluster
	interrupted := false
	for cutsLeft := rng.IntN(4); ; cutsLeft-- {
		if cutsLeft > 0 {
			m.Disk.CutPowerAt(rng.Int64N(maxRecoveryCalls), rng.Uint64()) // cut the power at a random file-system call
		}
		files := m.NewFileSystem(0)
		dir, err := quorumrecovery.Read(files)
		if err == nil {
			err = change(dir)
		}
		files.Close()
		if m.Disk.Crashed() {
			c.Count("power cut during an offline recovery")
			c.Check.Unsynced(m.Index) // tells the checker that unsynced writes may be lost
			// Reboot. A clean-shutdown marker may or may not have survived, and storeClosing allows both.
			m.Disk = m.Disk.Crash(rng)
			m.stoppedCleanly = false
			m.drives[0].storeClosing = true
			interrupted = true
			continue
		}
		if err != nil && !(interrupted && errors.Is(err, errAlreadyDone)) {
			c.Check.Violate("an offline recovery survives power cuts", "%s: %v", m.Name, err)
		}
		// Cancel a power cut that was not reached, and end the command's use of the disk.
		m.Disk.ClearFaults()
		m.Disk = m.Disk.Kill()
		return
	}
}
