package link

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/kclient/logcopy"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// readers has each link's reader of its source. The runner and the commands share it, and thereby the link's rate and
// what is known of the line. Env.Lock guards it.
type readers []linkReader

type linkReader struct {
	link metadata.LinkID
	*logcopy.Reader
}

func (env Env) reader(l *metadata.Link, spec Spec) *logcopy.Reader {
	image := env.Image()
	env.Lock()
	defer env.Unlock()
	for _, r := range *env.readers {
		if r.link == l.ID && r.BytesPerSecond == spec.BytesPerSecond {
			return r.Reader
		}
	}
	r := linkReader{l.ID, &logcopy.Reader{BytesPerSecond: spec.BytesPerSecond}}
	*env.readers = append(slices.DeleteFunc(*env.readers, func(old linkReader) bool {
		_, exists := image.LinkByID(old.link)
		return !exists || old.link == l.ID
	}), r)
	return r.Reader
}

func (s *session) reader() *logcopy.Reader { return s.env.reader(s.link, s.spec) }
