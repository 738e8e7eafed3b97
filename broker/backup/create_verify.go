package backup

// This file keeps --keep from replacing the last intact backup by corrupt ones, which a listing cannot tell apart.

import (
	"fmt"
	"slices"
)

// verifySuccessor reads the chunks that the oldest remaining backup has beyond the oldest expiring one. If they are intact,
// it is as good as that one. Otherwise it verifies the adopted copies, and discards the damaged ones, so that the new
// backup is. A schedule thus reads each chunk once.
func (c *creation) verifySuccessor(expiring []string) error {
	if len(expiring) == 0 {
		return nil
	}
	v := verifier{repository: c.repository, meter: meter{env: c.env}, problems: map[chunkIdentity]string{}}
	adopted := &Manifest{ID: c.id, Topics: c.topics}
	successor := adopted
	for _, o := range c.earlier {
		isKept := o.id > expiring[len(expiring)-1] && !slices.Contains(c.ancestry.foreign, o.id)
		if o.id != expiring[0] && !isKept {
			continue
		}
		m, err := c.repository.getManifest(o)
		if isUnreadable(err) {
			continue
		} else if err != nil {
			return err
		}
		if isKept {
			successor = m
			break
		}
		for _, chunk := range m.chunks() {
			v.problems[chunk.identity()] = ""
		}
	}
	isDamaged := func(chunk Chunk) bool { return v.problems[chunk.identity()] != "" }
	if err := v.verifyNewChunks(successor); err != nil || !slices.ContainsFunc(successor.chunks(), isDamaged) {
		return err
	}
	if err := v.verifyNewChunks(adopted); err != nil {
		return err
	}
	for _, t := range c.topics {
		for i, p := range t.Partitions {
			if at := slices.IndexFunc(p.Chunks, isDamaged); at >= 0 {
				c.env.Warn(fmt.Sprintf("%s; copying partition %s-%d again", v.problems[p.Chunks[at].identity()], t.Name, i))
				t.Partitions[i] = Partition{}
			}
		}
	}
	return nil
}
