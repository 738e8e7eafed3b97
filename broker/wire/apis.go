package wire

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire/api"
)

// Range is one API and the versions of it that pawl speaks.
type Range struct {
	Key        kmsg.Key
	Advertised int16 // lowest version that ApiVersions lists; those below Min get an error
	Min, Max   int16 // versions that are served, both inclusive; none if Min is above Max
}

// APIs returns the APIs served to clients, in key order.
func APIs() []Range {
	var all []Range
	for a := range api.All() {
		if r, ok := Served(a.Key.Int16()); ok {
			all = append(all, r)
		}
	}
	return all
}

// Served returns the versions of an API that clients may use.
func Served(key int16) (Range, bool) {
	a := api.Lookup(key)
	if a.Client == nil {
		return Range{}, false
	}
	return Range{a.Key, a.Client.Advertised, a.Client.Min, a.Client.Max}, true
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

// APIVersions returns an ApiVersions response with the served APIs. The caller adds the features.
func APIVersions(version int16) *kmsg.ApiVersionsResponse {
	resp := kmsg.NewPtrApiVersionsResponse()
	resp.Version = version
	for _, r := range APIs() {
		resp.ApiKeys = append(resp.ApiKeys, apiVersionsEntry(r))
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
