package coordination

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// The toy coordinator borrows a message with a list of strings for its commands, which
// have the form "verb/key".
type (
	toyRequest  = kmsg.DeleteGroupsRequest
	toyResponse = kmsg.DeleteGroupsResponse
)

var toyRoute = &Routing[*toyRequest, *toyResponse]{
	Key: func(r *toyRequest) (string, error) {
		if _, key, ok := strings.Cut(r.Groups[0], "/"); ok {
			return key, nil
		}
		return "", metadata.ErrInvalidRequest
	},
	Split: func(r *toyRequest) []*toyRequest {
		return SplitBy(r, func(r *toyRequest) *[]string { return &r.Groups })
	},
	Merge: func(whole, part *toyResponse) { whole.Groups = append(whole.Groups, part.Groups...) },
}

func toyReply(texts ...string) *toyResponse {
	resp := &toyResponse{}
	for _, text := range texts {
		resp.Groups = append(resp.Groups, kmsg.DeleteGroupsResponseGroup{Group: text})
	}
	return resp
}

// toyShard lists the records of each key.
type toyShard struct {
	records map[string][]string
	timers  clock.Deadlines[Operation]
}

func (s *toyShard) Replay(e Entry) error {
	if e.Key == nil {
		return errors.New("no key")
	}
	text := fmt.Sprint(e.Offset)
	if e.Txn != nil {
		text += fmt.Sprint(*e.Txn)
	}
	s.records[string(e.Key)] = append(s.records[string(e.Key)], text)
	return nil
}

func (s *toyShard) Start(_ metadata.Image, _ EventTime, fx *Effects) {
	fx.Log(slog.LevelInfo, "started")
}

func (s *toyShard) SetImage(metadata.Image, metadata.Delta, EventTime, *Effects) {}

func (s *toyShard) NextWake() clock.Instant { return s.timers.Next() }

func (s *toyShard) Wake(at EventTime, fx *Effects) {
	op, _ := s.timers.PopDue(at.Now)
	op(at, fx)
}

func (s *toyShard) Handle(caller wire.Caller, r *wire.Request, at EventTime, fx *Effects) {
	verb, key, _ := strings.Cut(r.Body.(*toyRequest).Groups[0], "/")
	reply := func(_ EventTime, fx *Effects) { fx.Reply(caller, toyReply(fmt.Sprint(key, "=", s.records[key]))) }
	switch verb {
	case "get":
		reply(at, fx)
	case "sleep":
		s.timers.Add(at.Now.Add(time.Second), reply)
	case "call", "other-call":
		fx.Calls = append(fx.Calls, Call{To: 2, Request: r.Body, Batcher: toyBatcher{}, BatchKey: verb, Done: func(resp kmsg.Response, err error, _ EventTime, fx *Effects) {
			if err != nil {
				resp = toyReply(err.Error())
			}
			fx.Reply(caller, resp)
		}})
	case "put", "txn", "marker":
		w := Write{Records: []Record{{Key: []byte(key)}}, Committed: func(_ EventTime, fx *Effects) { fx.Log(slog.LevelInfo, verb+" committed") }}
		if verb != "put" {
			w.Txn = &Txn{ProducerID: 7, ProducerEpoch: 3, Control: verb == "marker"}
		}
		fx.Writes, fx.FollowUps = append(fx.Writes, w), append(fx.FollowUps, reply)
	}
}

type toyBatcher struct{}

func (toyBatcher) Combine(requests []kmsg.Request) kmsg.Request {
	all := &toyRequest{}
	for _, r := range requests {
		all.Groups = append(all.Groups, r.(*toyRequest).Groups...)
	}
	return all
}

func (toyBatcher) Separate(resp kmsg.Response) (parts []kmsg.Response) {
	for _, g := range resp.(*toyResponse).Groups {
		parts = append(parts, toyReply(g.Group))
	}
	return parts
}
