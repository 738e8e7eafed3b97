package predict

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// maxLinks bounds the number of links that a node tracks.
const maxLinks = 128

// linkDetector finds network links to peers that have become slow while the rest of the network has not. It runs once
// per window, the interval between two observations of the predictor. A link's baseline is its usual round-trip time at
// a similar load. Its percent is the window's mean round-trip time relative to that: 200 is twice as slow as usual.
//
// A node's best link is the one with the lowest percent. If even that is slow, the fault is in the node or in
// the whole network. Nodes exchange the percents of their best links, and the median is taken as the slowdown
// of the whole network. A link's score is its percent divided by that slowdown.
//
// Both ends measure a link, but only one reports it, so that one fault raises one warning.
type linkDetector struct {
	links        []*link // sorted by peer
	trafficBytes int64   // cumulative client and replication traffic of the node

	bestPercent    int64 // the lowest percent of the node's links
	networkPercent int64 // the slowdown of the whole network, or 0 if it is unknown
	worstLink      *link // the slowest link that this node reports

	// A Trigger fires once its score has been bad for enough windows. anyLink watches the slowest link that this node
	// reports. allLinks watches the node's best link, so it fires only if all links are slow.
	anyLink, allLinks Trigger
}

type link struct {
	peer metadata.NodeID
	latencyTracker
}

// ensureLink returns the state of the link to a peer, and adds it if it is new. It returns nil if there are too
// many.
func (d *linkDetector) ensureLink(peer metadata.NodeID) *link {
	i, found := slices.BinarySearchFunc(d.links, peer, func(l *link, peer metadata.NodeID) int { return cmp.Compare(l.peer, peer) })
	if !found {
		if len(d.links) == maxLinks {
			return nil
		}
		d.links = slices.Insert(d.links, i, &link{peer: peer})
	}
	return d.links[i]
}

// measure updates every link and d.bestPercent, and appends to measured the links that were measured in this
// window. All links use the node's total traffic as their load.
func (d *linkDetector) measure(w window, in Input, measured []*link) []*link {
	s := in.Sample
	bytes := s.Traffic.BytesIn + s.Traffic.BytesOut + s.Replicas.ReplicatedBytesIn + s.Replicas.ReplicatedBytesOut
	load := w.perSecond(bytes - d.trafficBytes)
	d.trafficBytes = bytes
	d.bestPercent = 0
	for _, ping := range in.Pings {
		l := d.ensureLink(ping.Node)
		if l == nil {
			continue
		}
		if ok := l.observe(w, ping.Count, ping.SumMicros, load); ok {
			measured = append(measured, l)
		}
	}
	for _, l := range d.links {
		// l.observe has already counted a window without a measurement for the peers in in.Pings.
		if !slices.ContainsFunc(in.Pings, func(p Ping) bool { return p.Node == l.peer }) {
			l.staleWindows++
		}
		percent := l.recentPercent()
		if percent > 0 && (d.bestPercent == 0 || percent < d.bestPercent) { // 0 means none so far
			d.bestPercent = percent
		}
	}
	// Drop a peer that has not been measured for as long as a baseline remembers, which is a week by default.
	d.links = slices.DeleteFunc(d.links, func(l *link) bool { return l.staleWindows > baselineTimeConstant })
	return measured
}

// observe updates both triggers and returns the window's score: the percent of the slowest link that this
// node reports, divided by the slowdown of the whole network. The score is 0 if the peers report all measured
// links, and NoScore if none was measured.
func (d *linkDetector) observe(w window, self metadata.NodeID, in Input, threshold Threshold) int64 {
	measured := d.measure(w, in, make([]*link, 0, 8))
	worstScore, bestScore := int64(NoScore), int64(NoScore)
	if len(measured) > 0 {
		d.networkPercent = d.networkSlowdown(in.Peers)
		worstScore = 0
	}
	for _, l := range measured {
		if score := relativeToPeers(l.percent, d.networkPercent); score > worstScore && d.reportsLink(self, l.peer, in.Peers) {
			worstScore = score
			d.worstLink = l
		}
	}
	// With a single link, there is no telling whether this node or its peer is slow.
	if len(measured) > 1 {
		bestScore = relativeToPeers(d.bestPercent, d.networkPercent)
	}
	d.anyLink.Observe(worstScore, threshold)
	d.allLinks.Observe(bestScore, threshold)
	return worstScore
}

// networkSlowdown returns the slowdown that most nodes have even on their best link, or 0
// if there are too few nodes to tell.
func (d *linkDetector) networkSlowdown(peers []Summary) int64 {
	percents := append(make([]int64, 0, 8), d.bestPercent)
	for _, peer := range peers {
		if peer.BestLink > 0 {
			percents = append(percents, peer.BestLink)
		}
	}
	if len(percents) < 3 {
		return 0
	}
	return lowerMedian(percents)
}

// reportsLink says whether this node, and not the peer, reports the link between them. If the best link of one
// end is clearly slower than that of the other, that end is the likely cause and reports it. Otherwise the
// end with the lower id does.
func (d *linkDetector) reportsLink(self, peer metadata.NodeID, peers []Summary) bool {
	i := slices.IndexFunc(peers, func(s Summary) bool { return s.Node == peer })
	if i < 0 || peers[i].BestLink <= 0 {
		return true // the peer has no recent measurement
	}
	// One end is clearly slower if the percent of its best link is over 1.5 times that of the other's.
	const clearlySlowerPercent = 150
	peerBest := peers[i].BestLink
	selfIsSlower := relativeToPeers(d.bestPercent, peerBest) > clearlySlowerPercent
	peerIsSlower := relativeToPeers(peerBest, d.bestPercent) > clearlySlowerPercent
	return selfIsSlower || (self < peer && !peerIsSlower)
}

// describe returns the forecast for the slowest link that this node reports, if there is one.
func (d *linkDetector) describe(node metadata.NodeID) []Forecast {
	if d.worstLink == nil && !d.anyLink.firing {
		return nil
	}
	// After a restart the trigger may be firing before any link has been measured.
	l := &link{}
	subject := fmt.Sprintf("a link of node %d", node)
	if d.worstLink != nil {
		l = d.worstLink
		subject = fmt.Sprintf("the link from node %d to node %d", node, d.worstLink.peer)
	}
	f := Forecast{
		Kind: SlowLink, Firing: d.anyLink.firing, ETAMillis: -1, Cause: subject + " " + l.describeSlowdown(),
		NextStep: "check the network path between the two nodes for packet loss and congestion",
		Evidence: l.evidence(d.networkPercent),
	}
	if d.anyLink.recovering && l.percent <= abnormalPercent {
		f.markRecovered("a network link was slow", fmt.Sprintf("the links of node %d have recovered from a slowdown", node))
	} else if d.allLinks.firing {
		f.Cause += ", and the node's other links are slow too"
		f.NextStep = fmt.Sprintf("check the network interface, switch port and CPU load of node %d", node)
	}
	return []Forecast{f}
}
