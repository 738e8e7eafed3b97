package owed

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/client"
)

// voter is a node that votes, with the disk that it has.
type voter struct {
	node      int32
	directory [16]byte
}

// Revote has a node vote no more, and then again, if others vote meanwhile.
func (c *Customer) Revote() {
	voters := c.voters()
	if len(voters) < 2 {
		return
	}
	i := c.Kernel.Stream("revote").IntN(len(voters))
	v := voters[i]
	remove := kmsg.NewPtrRemoveRaftVoterRequest()
	remove.VoterID, remove.VoterDirectoryID = v.node, v.directory
	other := *remove
	other.ClusterID = kmsg.StringPtr("another")
	c.refused("removing a voter of another cluster", c.anybody, &other, kerr.InconsistentClusterID)
	want(c, "remove a voter", c.anybody, remove, func(r *kmsg.RemoveRaftVoterResponse) error {
		return code(r.ErrorCode, kerr.VoterNotFound)
	})
	c.seeVoters(slices.Delete(slices.Clone(voters), i, i+1))
	c.refused("removing a non-voter", c.anybody, remove, kerr.VoterNotFound)
	add := kmsg.NewPtrAddRaftVoterRequest()
	add.TimeoutMillis, add.VoterID, add.VoterDirectoryID = 1000, v.node, v.directory
	want(c, "add a voter", c.anybody, add, func(r *kmsg.AddRaftVoterResponse) error {
		return code(r.ErrorCode, kerr.DuplicateVoter)
	})
	c.seeVoters(voters)
	c.refused("adding a duplicate voter", c.anybody, add, kerr.DuplicateVoter)
}

// voters is who votes, or nobody if no connection has a version that tells directories.
func (c *Customer) voters() (list []voter) {
	for _, n := range c.Nodes {
		want(c, "describe the voters", c.node(n), client.DescribeQuorum(), func(r *kmsg.DescribeQuorumResponse) error {
			p, err := quorum(r)
			for _, v := range p.CurrentVoters {
				if r.Version >= 2 {
					list = append(list, voter{v.ReplicaID, v.ReplicaDirectoryID})
				}
			}
			return err
		})
		if len(list) > 0 {
			break
		}
	}
	return list
}

// seeVoters wants those to vote who are to, and nobody else, as soon as that was said to be done.
func (c *Customer) seeVoters(voters []voter) {
	var is []int32
	for _, v := range voters {
		is = append(is, v.node)
	}
	want(c, "the voter set is as requested", c.anybody, client.DescribeQuorum(), func(r *kmsg.DescribeQuorumResponse) error {
		p, err := quorum(r)
		var got []int32
		for _, v := range p.CurrentVoters {
			got = append(got, v.ReplicaID)
		}
		if err == nil && !slices.Equal(got, is) {
			return fmt.Errorf("voters are %v, want %v", got, is)
		}
		return err
	})
}

// quorum is what an answer says of who belongs to the quorum, or why it does not.
func quorum(r *kmsg.DescribeQuorumResponse) (p kmsg.DescribeQuorumResponseTopicPartition, err error) {
	if r.ErrorCode == 0 {
		p = r.Topics[0].Partitions[0]
		return p, code(p.ErrorCode)
	}
	return p, code(r.ErrorCode)
}
