package explore

// This file lists the steps that are possible in a state of the cluster. Brokers are given by their index, the id minus 1.

func (c *cluster) successors(s *state, steps []step[state]) []step[state] {
	c.from, c.steps = s, steps
	for i := range c.Replicas {
		c.brokerSteps(i)
		c.networkSteps(i)
		c.lifecycleSteps(i)
	}
	if s.late != 0 {
		c.begin("a late message arrives: %v", -1, s.late).late = 0
		if c.deliver(s.late) {
			c.end()
		}
	}
	if p := c.metadata(s).partition; c.preferredElections && p.Leader != p.Replicas[0] &&
		c.beginFault("the controller elects the preferred leader", -1, 0) && c.decide(inPreferred, 0) {
		c.end()
	}
	if c.switches && c.beginFault("pawl.commit changes", -1, 0) && c.decide(inSwitch, 0) {
		c.end()
	}
	if c.powerFailures && int(s.faults) < c.Faults {
		c.powerFailure("all brokers crash and restart", -1, disk{})
		for i := range c.Replicas {
			for _, d := range c.damagedDisks(i) {
				c.powerFailure("all brokers crash and restart, broker %d with a "+d.String(), i, d)
			}
		}
	}
	return c.steps
}

// brokerSteps adds what broker i can do by itself.
func (c *cluster) brokerSteps(i int) {
	s, n := c.from, c.facts[c.from.nodes[i]]
	r := &n.replica
	if r.IsActiveLeader() && !n.corrupt && !r.UnderMinISR() && int(s.records) < c.Records {
		c.begin("broker %d appends a record", i, 0).records++
		c.input(i, inProduce, uint32(s.records+1))
		c.end()
	}
	if r.InFlight() > 0 {
		c.begin("broker %d completes a write", i, 0)
		c.input(i, inWrite, 0)
		c.end()
	}
	if s.backlogs[i] != 0 {
		c.begin("broker %d applies metadata", i, 0)
		c.applyNext(i)
		c.end()
	}
	if c.timeouts && n.hasTimer && c.beginFault("the timers of broker %d expire", i, 0) {
		if c.input(i, inTimeout, 0).leasesEnded {
			for j := range c.Replicas {
				c.endLease(j)
			}
		}
		c.end()
	}
	if c.corruptions && s.damaged == 0 && r.Following() && len(n.syncedLog()) > 0 && n.truncateTo < 0 &&
		c.beginFault("broker %d finds its log corrupt", i, 0) {
		c.next.to.damaged = uint8(i + 1)
		c.input(i, inCorrupt, 0)
		c.end()
	}
}

// networkSteps adds the deliveries and the copies of broker i's messages. A loss needs no step.
func (c *cluster) networkSteps(i int) {
	n := c.facts[c.from.nodes[i]]
	if n.fetch != 0 {
		c.fetchSteps(i)
	}
	switch {
	case n.sent.kind == rejection:
		c.begin("the rejection of %v arrives", -1, n.sentID)
		c.input(i, inReceive, uint32(n.sentID))
		c.end()
	case n.sentID != 0:
		c.begin("%v arrives", -1, n.sentID)
		c.input(i, inSend, 0)
		if c.deliver(n.sentID) {
			if n.sent.kind == proposal {
				rejected := c.controlEffect(c.from.control, input{inReceive, uint32(n.sentID)}).rejection
				if rejected != 0 {
					c.input(i, inSend, uint32(rejected))
				}
			}
			c.end()
		}
		if c.mayCopy(n.sentID) && c.beginFault("the network keeps a copy of %v", -1, n.sentID) {
			c.next.to.late = n.sentID
			c.end()
		}
	}
	if n.heartbeat != 0 {
		c.begin("%v arrives", -1, n.heartbeat)
		c.deliver(n.heartbeat)
		c.end()
	}
}

// fetchSteps adds a fetch by follower i. A follower that keeps pace also syncs and reports within that step. Otherwise
// these are steps of their own, until it has caught up with them.
func (c *cluster) fetchSteps(i int) {
	n := c.facts[c.from.nodes[i]]
	reply := c.nodeEffect(c.from.nodes[n.replica.Leader()-1], input{inReceive, uint32(n.fetch)}).reply
	if c.mayCopy(reply) && c.beginFault("broker %d fetches %v, which the network delays", i, reply) {
		c.next.to.late = reply
		c.deliver(n.fetch)
		c.end()
	}
	c.begin("broker %d fetches %v", i, 0)
	c.next.label.message = c.messages.values[reply]
	if !c.deliver(n.fetch) {
		return
	}
	if reply != 0 {
		c.deliver(reply)
	}
	follower := func() *nodeFacts { return c.facts[c.next.to.nodes[i]] }
	if c.AlwaysSlow || n.isBusy() || !follower().isBusy() {
		c.end()
		return
	}
	if fetched := c.next; c.slowFollowers && int(c.from.faults) < c.Faults {
		c.next.to.faults++
		c.next.label.format, c.next.label.isFault = "broker %d fetches %v, and is slow to sync and report", true
		c.end()
		c.next = fetched
	}
	var report messageID
	for c.next.violation == nil && follower().isBusy() {
		if follower().sentID == 0 {
			c.input(i, inWrite, 0)
			continue
		}
		report = follower().sentID
		c.input(i, inSend, 0)
		c.deliver(report)
		c.check()
	}
	c.next.label.format = "broker %d fetches %v, syncs and reports"
	c.end()
	if c.mayCopy(report) {
		c.next.to.faults++
		c.next.to.late = report
		c.next.label.format, c.next.label.isFault = "broker %d fetches %v, syncs and reports; the network keeps a copy of the report", true
		c.end()
	}
}

func (c *cluster) mayCopy(m messageID) bool { return c.lateCopies && m != 0 && c.from.late == 0 }

// lifecycleSteps adds the fencing and the returns of broker i. The others cannot tell a crashed broker from a silent
// one, so a crash takes place only at the restart that follows it.
func (c *cluster) lifecycleSteps(i int) {
	isActive := c.metadata(c.from).brokers[i].Active
	switch {
	case !isActive && c.from.backlogs[i] == 0:
		c.begin("the controller unfences broker %d", i, 0).mayHaveCrashed &^= 1 << i
		c.decide(inUnfence, uint32(i+1))
		c.end()
	case isActive && c.fences && c.beginFault("the controller fences broker %d", i, 0):
		c.next.to.mayHaveCrashed |= 1 << i
		c.decide(inFence, uint32(i+1))
		c.endLease(i)
		c.end()
	}

	// The controller's own broker registers without having been fenced, so its restart is a fault of its own.
	isHost := isActive && c.restarts && int(c.from.faults) < c.Faults
	if !isHost && c.from.mayHaveCrashed&(1<<i) == 0 {
		return
	}
	restart := func(format string, d disk) {
		c.begin(format, i, 0)
		var flags uint32
		if isHost {
			c.beginFault(format, i, 0)
			flags = registerHost
		}
		c.restart(i, d, flags|registerUnfence)
		c.end()
	}
	restart("broker %d crashes and restarts", disk{})
	for _, d := range c.damagedDisks(i) {
		restart("broker %d crashes and restarts with a "+d.String(), d)
	}
}

// powerFailure adds a crash of all brokers, after which they register but stay fenced. Broker damaged finds the disk d.
func (c *cluster) powerFailure(format string, damaged int, d disk) {
	c.beginFault(format, damaged, 0)
	c.decide(inFence, 0)
	for i := range c.Replicas {
		if i == damaged {
			c.restart(i, d, 0)
		} else {
			c.restart(i, disk{}, 0)
		}
	}
	c.end()
}

// A disk is what a restarted broker finds. The zero value is an intact disk.
type disk struct {
	change input
	isNew  bool
}

func (d disk) String() string {
	if d.isNew {
		return "new disk"
	}
	return "restored disk"
}

// damagedDisks lists the ways in which the disk of broker i can be damaged while it is down.
func (c *cluster) damagedDisks(i int) (disks []disk) {
	if c.from.damaged != 0 || int(c.from.faults) >= c.Faults {
		return nil
	}
	n := c.facts[c.from.nodes[i]]
	if c.wipes && len(n.syncedLog()) > 0 {
		disks = append(disks, disk{input{inKeepLog, 0}, true})
	}
	if c.restores {
		for keep := range n.syncedLog() {
			disks = append(disks, disk{change: input{inKeepLog, uint32(keep)}})
		}
		if !hasPrefix(n.log, n.formerLog) {
			disks = append(disks, disk{change: input{kind: inFormerLog}})
		}
	}
	return disks
}

// restart replaces the process of broker i within the current step.
func (c *cluster) restart(i int, d disk, flags uint32) {
	s := &c.next.to
	if d != (disk{}) {
		s.faults++
		s.damaged, s.restored, c.next.label.isFault = uint8(i+1), !d.isNew, true
		c.input(i, d.change.kind, d.change.arg)
	}
	if d.isNew {
		flags |= registerNewDisk
	}
	if c.facts[s.nodes[i]].corrupt {
		flags |= registerCorrupt
	}
	c.decide(inRegister, uint32(i+1)|flags)
	s.backlogs[i], s.leaseAfter[i] = 0, 0
	s.mayHaveCrashed &^= 1 << i
	c.input(i, inStart, uint32(c.metadata(s).id))
}
