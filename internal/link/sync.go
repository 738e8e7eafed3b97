package link

import (
	"encoding/json"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/kclient"
)

type Spec struct {
	Bootstrap      []string
	BytesPerSecond int64
}

func ParseSpec(text []byte) (s Spec, err error) { err = json.Unmarshal(text, &s); return s, err }

type Note struct {
	Subject, Text string
	Blocking      bool
}

type syncer struct{}

func newSyncer(Env, *metadata.Link, Spec, *kclient.Client, *kclient.Client) *syncer { return nil }

func (*syncer) round() ([]Note, error) { return nil, ErrUnsupported }

func (*syncer) final([]*metadata.Topic, bool) ([]string, error) { return nil, ErrUnsupported }
