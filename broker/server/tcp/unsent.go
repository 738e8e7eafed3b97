package tcp

// This file counts the memory of clients' responses in a process that has a memory limit. Records of the local log take
// none, because they are read as they are sent.

import (
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/sys/memory"
	"github.com/pawlbroker/pawl/internal/sys/remedy"
	"github.com/pawlbroker/pawl/storage"
)

const (
	// metadataEntryBytes is about what a topic or partition takes in a Metadata response, with its encoding.
	metadataEntryBytes = 200
	// A listing is a Metadata request for all topics, or for at least minListingEntries topics and partitions.
	minListingEntries = 256
	// maxListings is how many listings may await the node. One that it has not responded to stops counting after
	// listingTimeout.
	maxListings    = 8
	listingTimeout = 2 * time.Second
)

// admitListing holds back a listing until there is room for its response. Its slot outlives the connection,
// because the node builds the response anyway.
func (c *conn) admitListing(req *broker.Request) {
	body, ok := req.Body.(*kmsg.MetadataRequest)
	if !ok || !c.listener.isListing(body) {
		return
	}
	c.postAll()
	s, caller := c.server, req.Caller
	select {
	case s.listingSlots <- struct{}{}:
	case <-c.done:
		return
	}
	memory.UnsentMetadata.Admit(c.done)
	s.listings.Store(caller, nil)
	time.AfterFunc(listingTimeout, func() { s.endListing(caller) })
}

// endListing frees the slot of a request, if it has one.
func (s *Server) endListing(caller wire.Caller) {
	if _, ok := s.listings.LoadAndDelete(caller); ok {
		<-s.listingSlots
	}
}

func (l *listener) isListing(req *kmsg.MetadataRequest) bool {
	if req.Topics == nil || l.Image == nil {
		return req.Topics == nil
	}
	image, entries := l.Image(), 0
	for _, wanted := range req.Topics {
		topic, ok := image.TopicByID(wanted.TopicID)
		if !ok && wanted.Topic != nil {
			topic, ok = image.Topic(*wanted.Topic)
		}
		if ok {
			entries += 1 + int(topic.Partitions)
		}
	}
	return entries >= minListingEntries
}

// countResponse applies count, which is Hold or Release, to the memory of a response.
func (c *conn) countResponse(body wire.Body, count func(*memory.Unsent, *memory.Recipient, ...memory.Item)) {
	var chunks []memory.Item
	countRegion := func(r storage.Region) {
		if f, ok := r.File.(memoryFile); ok && r.Len > 0 {
			chunks = append(chunks, memory.Item{ID: &f.Bytes()[0], Bytes: int64(len(f.Bytes()))})
		}
	}
	switch body := body.(type) {
	case *kmsg.MetadataResponse:
		entries := len(body.Topics)
		for i := range body.Topics {
			entries += len(body.Topics[i].Partitions)
		}
		if entries >= minListingEntries { // disconnecting a client for less would help no other
			count(memory.UnsentMetadata, &c.recipient, memory.Item{ID: body, Bytes: int64(entries) * metadataEntryBytes})
		}
	case *wire.FetchResponse:
		for _, topic := range body.Topics {
			for i := range topic.Partitions {
				countRegion(topic.Partitions[i].Records)
			}
		}
	case *wire.ShareFetchResponse:
		for _, r := range body.Regions {
			countRegion(r)
		}
	}
	if len(chunks) > 0 {
		count(memory.UnsentChunks, &c.recipient, chunks...)
	}
}

// holdResponse counts a response of the node. c is nil if it has been closed. The caller holds mu.
func (s *Server) holdResponse(c *conn, r reply) {
	if c != nil && c.budgeted {
		c.countResponse(r.resp.Body, (*memory.Unsent).Hold)
	}
	if _, ok := r.resp.Body.(*kmsg.MetadataResponse); ok {
		s.endListing(r.caller)
	}
}

// releaseResponses is called by the reader of a closed connection.
func (c *conn) releaseResponses() {
	memory.UnsentChunks.ReleaseAll(&c.recipient)
	memory.UnsentMetadata.ReleaseAll(&c.recipient)
}

func (c *conn) closeStalled() {
	c.server.limitedLog.warn("closing connection whose unread responses hold memory that other clients wait for",
		slog.String("address", c.remote.String()))
	c.countClose(remedy.ResponseMemory)
	c.close()
}

// limitBacklog gives the socket its share of memory.SocketBacklog, since cgroup v2 counts the kernel's buffers too.
func (w *writer) limitBacklog() {
	const maxBytes = 1 << 30
	share := memory.SocketBacklog.Bytes() / max(w.conn.server.openClients.Load(), 1)
	share = min(max(share, smallGatherBytes), maxBytes)
	if w.conn.raw != nil && (share < w.backlogBytes/2 || share/2 > w.backlogBytes) {
		w.backlogBytes = share
		limitUnsent(w.conn.raw, int(share))
	}
}

func (w *writer) noteProgress(bytes int64) {
	if w.conn.budgeted {
		w.conn.recipient.Received(bytes)
	}
}
