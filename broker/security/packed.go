package security

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/sasl"
)

// packedClient is a client's properties with the contents of the files that they name.
type packedClient struct {
	Properties Properties
	Files      map[string][]byte
}

// PackClient checks a client's properties, and encodes them with the files that they name, for a client on another
// machine. The result is a secret.
func PackClient(props Properties) ([]byte, error) {
	packed := packedClient{props, map[string][]byte{}}
	collect := func(path string) (_ []byte, err error) {
		if packed.Files[path] == nil {
			packed.Files[path], err = readFileOrPipe(path)
		}
		return packed.Files[path], err
	}
	if _, _, err := newClient(settings{props: props, packedFile: collect}); err != nil {
		return nil, err
	}
	return json.Marshal(packed)
}

// PackedClient is Client for a result of PackClient. It opens no file, so the creator of a cluster link
// cannot use the broker's keys.
func PackedClient(encoded []byte) (*tls.Config, sasl.Mechanism, error) {
	var packed packedClient
	if len(encoded) > 0 && json.Unmarshal(encoded, &packed) != nil {
		return nil, nil, errors.New("the packed client properties are malformed")
	}
	return newClient(settings{props: packed.Properties, packedFile: func(path string) ([]byte, error) {
		content, ok := packed.Files[path]
		if !ok {
			return nil, fmt.Errorf("%s was not packed with the client properties", path)
		}
		return content, nil
	}})
}
