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
	// Account is the storage account of a store in Azure, and otherwise empty.
	Account string
	// Bucket is an S3 bucket or an Azure container.
	Bucket string
	// Prefix is empty, or a valid key. The store's objects are below it.
	Prefix string
	// Endpoint is the scheme, host and port of an S3 server. If it is empty, the environment or AWS supplies it.
	// For Azure it may end with a slash and the account, and defaults to the account's host in the public cloud.
	Endpoint string
	// Region is only for S3. If empty, it comes from the environment or is us-east-1.
	Region string

	// Dir is the absolute path of a directory store.
	Dir string
}

var errURLForm = errors.New("expected s3://bucket/prefix, azblob://account/container/prefix or file:///path")

var errPrefix = errors.New(`invalid prefix: its parts may have letters, digits and "._=-", and must not start with a dot`)

// ParseURL parses s3://bucket/prefix, with the optional query parameters endpoint and region,
// azblob://account/container/prefix, with an optional endpoint, or file:///path.
// Its errors do not quote the input, in which a user may have put a secret.
func ParseURL(text string) (URL, error) {
	u, err := url.Parse(text)
	switch {
	case err != nil || u.Opaque != "" || u.Fragment != "":
		return URL{}, errURLForm
	case u.Scheme == "azblob":
		return parseAzure(u)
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
		return URL{}, errPrefix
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

func parseAzure(u *url.URL) (URL, error) {
	parsed := URL{Account: u.Host}
	parsed.Bucket, parsed.Prefix, _ = strings.Cut(strings.Trim(u.Path, "/"), "/")
	query, err := url.ParseQuery(u.RawQuery)
	endpoints := query["endpoint"]
	delete(query, "endpoint")
	switch {
	case err != nil || u.User != nil || len(query) > 0 || len(endpoints) > 1:
		return URL{}, errors.New("an Azure URL takes only one parameter, endpoint, and no credentials; set AZURE_STORAGE_KEY or AZURE_STORAGE_SAS_TOKEN instead")
	case !isAzureName(parsed.Account, 24) || strings.Contains(parsed.Account, "-"):
		return URL{}, errors.New("invalid storage account: expected azblob://account/container/prefix, where account has 3 to 24 lowercase letters and digits")
	case !isAzureName(parsed.Bucket, 63):
		return URL{}, errors.New("invalid container: expected azblob://account/container/prefix, where container has 3 to 63 lowercase letters, digits and single inner hyphens")
	case CheckPrefix(parsed.Prefix) != nil:
		return URL{}, errPrefix
	case strings.Contains(parsed.Prefix+"/", "./"):
		return URL{}, errors.New("invalid prefix: in Azure, its parts must not end with a dot")
	case len(endpoints) == 0:
		return parsed, nil
	}
	if parsed.Endpoint, err = ParseEndpoint(endpoints[0]); err == nil {
		return parsed, nil
	}
	// An emulator has the account in the path instead of the host.
	server, err := ParseEndpoint(strings.TrimSuffix(strings.TrimSuffix(endpoints[0], "/"), "/"+parsed.Account))
	if err != nil {
		return URL{}, fmt.Errorf("%w, optionally followed by /%s", err, parsed.Account)
	}
	parsed.Endpoint = server + "/" + parsed.Account
	return parsed, nil
}

// isAzureName reports whether name consists of lowercase letters, digits and single inner hyphens.
func isAzureName(name string, maxBytes int) bool {
	const allowed = "abcdefghijklmnopqrstuvwxyz0123456789-"
	return len(name) >= 3 && len(name) <= maxBytes && strings.Trim(name, allowed) == "" && !strings.Contains("-"+name+"-", "--")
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
	if u.Account != "" {
		text = "azblob://" + path.Join(u.Account, u.Bucket, u.Prefix)
	}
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
