package config

import (
	"io"

	"github.com/pawlbroker/pawl/broker/server/config/properties"
)

// setting is one configured value.
type setting struct {
	key, value string
	source     string // its origin, for messages: file:line, a flag or a variable
}

func parseProperties(r io.Reader, name string) (settings []setting, err error) {
	entries, err := properties.Parse(r, name)
	for _, e := range entries {
		settings = append(settings, setting{e.Key, e.Value, e.Position})
	}
	return settings, err
}
