package objstore

import (
	"errors"
	"fmt"
	"maps"
	"net/url" //pawl:allow os it only parses text
	"path"
	"slices"
	"strings"
)

// URL is the location of a store. Either Bucket or Dir is set.
type URL struct {
	Bucket string
	// Prefix is empty, or a valid key. The store's objects are below it.
	Prefix string
	// Endpoint is the scheme, host and port of an S3 server. If it is empty, the environment or AWS supplies it.
	Endpoint string
	// Region, if empty, comes from the environment or is us-east-1.
	Region string

	// Dir is the absolute path of a directory store.
	Dir string
}

var errURLForm = errors.New("expected s3://bucket/prefix or file:///path")

// ParseURL parses s3://bucket/prefix, with the optional query parameters endpoint and region, or file:///path.
// Its errors do not quote the input, in which a user may have put a secret.
func ParseURL(text string) (URL, error) {
	u, err := url.Parse(text)
	switch {
	case err != nil || u.Opaque != "" || u.Fragment != "":
		return URL{}, errURLForm
	case u.User != nil:
		return URL{}, errors.New("the URL must not hold credentials; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY instead")
	case u.Scheme == "s3":
		return parseS3(u)
	case u.Scheme != "file":
		return URL{}, errURLForm
	case u.Host != "" || !path.IsAbs(u.Path) || strings.Contains(u.Path, "\x00"):
		return URL{}, errors.New("a file URL needs three slashes and an absolute path, as in file:///mnt/pawl")
	case u.RawQuery != "":
		return URL{}, errors.New("a file URL takes no parameters")
	}
	return URL{Dir: path.Clean(u.Path)}, nil
}

func parseS3(u *url.URL) (URL, error) {
	parsed := URL{Bucket: u.Host, Prefix: strings.Trim(u.Path, "/")}
	if len(parsed.Bucket) < 3 || len(parsed.Bucket) > 63 || CheckKey(parsed.Bucket) != nil {
		return URL{}, errors.New("invalid bucket name; name a server with s3://bucket/prefix?endpoint=https://host:port")
	}
	if CheckPrefix(parsed.Prefix) != nil {
		return URL{}, errors.New(`invalid prefix: its parts may have letters, digits and "._=-", and must not start with a dot`)
	}
	query, err := url.ParseQuery(u.RawQuery)
	if err != nil {
		return URL{}, errURLForm
	}
	for _, name := range slices.Sorted(maps.Keys(query)) {
		values := query[name]
		switch {
		case name != "endpoint" && name != "region":
			return URL{}, errors.New("unknown parameter: an S3 URL takes only endpoint and region")
		case len(values) > 1:
			return URL{}, fmt.Errorf("the parameter %s is repeated", name)
		case name == "endpoint":
			parsed.Endpoint, err = ParseEndpoint(values[0])
			if err != nil {
				return URL{}, err
			}
		case values[0] == "" || strings.ContainsFunc(values[0], invalidInKey):
			return URL{}, errors.New("invalid region")
		default:
			parsed.Region = values[0]
		}
	}
	return parsed, nil
}

// ParseEndpoint validates the address of an S3 server, and returns it in the form of URL.Endpoint.
func ParseEndpoint(text string) (string, error) {
	u, err := url.Parse(text)
	if err != nil || !isEndpoint(u) {
		return "", errors.New("invalid endpoint: expected https://host[:port] or http://host[:port]")
	}
	return u.Scheme + "://" + u.Host, nil
}

// isEndpoint reports whether u has an HTTP scheme, a host with an optional port, and nothing else.
func isEndpoint(u *url.URL) bool {
	invalidInHost := func(r rune) bool { return invalidInKey(r) && !strings.ContainsRune(":[]", r) }
	isHTTP := u.Scheme == "http" || u.Scheme == "https"
	validHost := u.Hostname() != "" && !strings.ContainsFunc(u.Host, invalidInHost)
	hasMore := u.User != nil || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.Fragment != ""
	return isHTTP && validHost && !hasMore
}

// String returns the URL in the form that ParseURL accepts.
func (u URL) String() string {
	if u.Dir != "" {
		return (&url.URL{Scheme: "file", Path: u.Dir}).String()
	}
	text := "s3://" + path.Join(u.Bucket, u.Prefix)
	separator := "?"
	if u.Endpoint != "" {
		text += separator + "endpoint=" + u.Endpoint
		separator = "&"
	}
	if u.Region != "" {
		text += separator + "region=" + u.Region
	}
	return text
}
