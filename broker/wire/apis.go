package wire

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/protocol/api"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// Range is one API and the versions of it that pawl speaks.
type Range struct {
	Key        kmsg.Key
	Advertised int16 // lowest version that ApiVersions lists; those below Min get an error
	Min, Max   int16 // versions that are served, both inclusive; none if Min is above Max
}

// APIs returns the APIs served to clients at the newest feature level, in key order.
func APIs() []Range {
	var all []Range
	for a := range api.All() {
		if r, ok := Served(a.Key.Int16()); ok {
			all = append(all, r)
		}
	}
	return all
}

// Served returns the versions of an API that clients may use at the newest feature level.
func Served(key int16) (Range, bool) { return servedAtLevel(api.Lookup(key), metadata.NewestLevel) }

func servedAtLevel(a *api.API, level metadata.FeatureLevel) (Range, bool) {
	v, ok := a.ClientVersions(level)
	if !ok {
		return Range{}, false
	}
	return Range{a.Key, v.Advertised, v.Min, v.Max}, true
}

// ErrorResponse returns the response to a request that fails as a whole, or nil if
// the API is not served or has no error codes.
func ErrorResponse(req kmsg.Request, err error) kmsg.Response {
	build := api.Lookup(req.Key()).Errors
	if build == nil {
		return nil
	}
	return build(req, api.Error{Code: Code(err), Message: Message(err)})
}

// APIVersionsAt returns an ApiVersions response with the APIs of a feature level. The
// caller adds the features.
func APIVersionsAt(version int16, level metadata.FeatureLevel) *kmsg.ApiVersionsResponse {
	resp := kmsg.NewPtrApiVersionsResponse()
	resp.Version = version
	for a := range api.All() {
		if r, ok := servedAtLevel(a, level); ok {
			resp.ApiKeys = append(resp.ApiKeys, apiVersionsEntry(r))
		}
	}
	return resp
}

// unsupportedAPIVersionsResponse is the response to an ApiVersions request of a version that pawl does not know
// (KIP-511). It uses version 0, which every client reads, and lists only the versions of ApiVersions with
// which to retry.
func unsupportedAPIVersionsResponse() *kmsg.ApiVersionsResponse {
	resp := kmsg.NewPtrApiVersionsResponse()
	resp.ErrorCode = kerr.UnsupportedVersion.Code
	own, _ := Served(kmsg.ApiVersions.Int16())
	resp.ApiKeys = []kmsg.ApiVersionsResponseApiKey{apiVersionsEntry(own)}
	return resp
}

func apiVersionsEntry(r Range) kmsg.ApiVersionsResponseApiKey {
	k := kmsg.NewApiVersionsResponseApiKey()
	k.ApiKey = r.Key.Int16()
	k.MinVersion = r.Advertised
	k.MaxVersion = r.Max
	return k
}
