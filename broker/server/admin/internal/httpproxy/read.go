package httpproxy

import (
	"math"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/server/admin/web/access"
)

// readRecords is the endpoint that reads one partition without a consumer group. It responds with the records from the
// requested offset on, in the format that the Accept header names.
func readRecords(r *request) (any, error) {
	tp, partition, err := r.authorizedPathPartition(kmsg.ACLOperationRead)
	if err != nil {
		return nil, err
	}
	offset, err := r.intParam("offset", -1, 0, math.MaxInt64) // -1 if it is absent
	if err != nil {
		return nil, err
	}
	if offset < 0 {
		return nil, access.Errorf(http.StatusBadRequest, "the parameter offset is required")
	}
	isolation, ok := r.isolation, true
	if text := r.http.URL.Query().Get("isolation_level"); text != "" {
		isolation, ok = parseIsolation(text)
	}
	if !ok {
		return nil, access.Errorf(http.StatusBadRequest, "isolation_level: want read_uncommitted or read_committed")
	}
	formats, acceptsAny := acceptedFormats(r.http.Header)
	if acceptsAny {
		formats = append(formats, binaryFormat)
	}
	if len(formats) == 0 {
		return nil, access.Errorf(http.StatusNotAcceptable, "Accept must have %s, where FORMAT is %s",
			format("FORMAT").mediaType(), formatNames)
	}
	// The page collects the records of the response. Its deadline ends the wait for them.
	page, err := r.newPage(formats[0], defaultPollTimeout)
	if err != nil {
		return nil, err
	}
	client, release, err := r.caller.Client()
	if err != nil {
		return nil, err
	}
	defer release()

	f := fetcher{client: client, page: page, isolation: isolation}
	c := &cursor{topicPartition: tp, topicID: partition.Topic, offset: offset}
	// Each round sends one Fetch, adds its records to the page, and leaves its error in c.err. Respond as soon as there
	// are records or a permanent error. At the deadline, respond with the last round's error or an empty page.
	for {
		f.fetchRound(r.ctx, []*cursor{c})
		expired := !time.Now().Before(page.deadline) || r.ctx.Err() != nil
		switch {
		case !page.isEmpty(), expired && c.err == nil:
			page.send(r)
			return responded{}, nil // tells the caller that the response is already written
		case c.err != nil && (expired || !isTransient(c.err)):
			return nil, c.failure()
		}
	}
}

// parseIsolation parses a value of isolation.level.
func parseIsolation(text string) (kclient.Isolation, bool) {
	if text == "read_committed" {
		return kclient.ReadCommitted, true
	}
	return kclient.ReadUncommitted, text == "read_uncommitted"
}
