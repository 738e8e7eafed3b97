package backend

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/internal/objstore/backend/internal/transfer"
)

const defaultRegion = "us-east-1"

// s3Client is the state that all requests to one S3 store share. It uses only requests that every compatible
// store has: single PUTs with Content-MD5, ranged GETs, single DELETEs and ListObjectsV2.
type s3Client struct {
	bucket       string
	prefix       string // empty, or ends with a slash
	host         string
	secure       bool
	region       string
	dualStack    bool // AWS is reached by its names for both IPv4 and IPv6
	credentials  credentialCache
	transport    *http.Transport
	stallTimeout time.Duration // how long a request may go without progress
}

func newS3Client(u objstore.URL) (*s3Client, error) {
	if s3utils.CheckValidBucketName(u.Bucket) != nil {
		return nil, fmt.Errorf("invalid bucket name %q", u.Bucket)
	}
	endpoint, err := objstore.ParseEndpoint(cmp.Or(u.Endpoint, os.Getenv("AWS_ENDPOINT_URL_S3"), os.Getenv("AWS_ENDPOINT_URL"), "https://s3.amazonaws.com"))
	if err != nil {
		return nil, fmt.Errorf("AWS_ENDPOINT_URL: %w", err)
	}
	scheme, host, _ := strings.Cut(endpoint, "://")
	c := &s3Client{
		bucket:       u.Bucket,
		host:         host,
		secure:       scheme == "https",
		region:       cmp.Or(u.Region, os.Getenv("AWS_REGION"), os.Getenv("AWS_DEFAULT_REGION"), s3utils.GetRegionFromURL(url.URL{Host: host}), defaultRegion),
		dualStack:    strings.Contains(host, ".dualstack.") || strings.EqualFold(os.Getenv("AWS_USE_DUALSTACK_ENDPOINT"), "true"),
		stallTimeout: transfer.StallTimeout,
	}
	if u.Prefix != "" {
		c.prefix = u.Prefix + "/"
	}
	if c.transport, err = minio.DefaultTransport(c.secure); err != nil {
		return nil, err
	}
	c.transport.MaxIdleConnsPerHost = 64
	_, err = c.newCore(credentials.Value{}, c.transport) // rejects some hosts
	return c, err
}

// newCore returns a minio client that makes one attempt. The region is fixed, so it caches nothing.
func (c *s3Client) newCore(keys credentials.Value, transport http.RoundTripper) (*minio.Core, error) {
	core, err := minio.NewCore(c.host, &minio.Options{
		Creds:  credentials.NewStaticV4(keys.AccessKeyID, keys.SecretAccessKey, keys.SessionToken),
		Secure: c.secure, Region: c.region, Transport: transport, MaxRetries: 1,
	})
	if err == nil {
		core.SetS3EnableDualstack(c.dualStack)
	}
	return core, err
}

func (c *s3Client) WithContext(ctx context.Context) objstore.Store { return s3Store{c, ctx} }

func (c *s3Client) CloseIdleConnections() { c.transport.CloseIdleConnections() }

// s3Store is an s3Client whose requests end with ctx.
type s3Store struct {
	*s3Client
	ctx context.Context
}

// request calls send, which makes one request, and classifies its error. Each request has a minio client of its own,
// whose transport carries the context, because minio's listing takes none.
func (s s3Store) request(operation, key string, send func(context.Context, *minio.Core) error) error {
	keys, err := s.currentCredentials()
	if err != nil {
		return err
	}
	watchdog := transfer.StartWatchdog(s.ctx, s.transport, s.stallTimeout)
	defer watchdog.Stop()
	transport := &s3Transport{base: watchdog, keys: keys, region: s.region, host: s.host}
	core, err := s.newCore(keys, transport)
	if err == nil {
		err = send(watchdog.Context, core)
	}
	if err == nil {
		return nil
	}
	return s.classify(operation, key, transport.host, cmp.Or(context.Cause(watchdog.Context), err))
}

func (s s3Store) Put(key string, body io.ReaderAt, size int64) error {
	if err := objstore.CheckPut(key, size); err != nil {
		return err
	}
	checksum, err := transfer.MD5(key, body, size)
	if err != nil {
		return err
	}
	reader := transfer.NewBody(body, size)
	err = s.request("put", key, func(ctx context.Context, core *minio.Core) error {
		// The signature covers Content-MD5, so the body needs no second hash.
		_, err := core.PutObject(ctx, s.bucket, s.prefix+key, reader, size, base64.StdEncoding.EncodeToString(checksum), "", minio.PutObjectOptions{DisableContentSha256: true})
		return err
	})
	return cmp.Or(reader.Finish(key), err)
}

func (s s3Store) Get(key string, offset, maxBytes int64) (data []byte, err error) {
	if err := objstore.CheckGet(key, offset, maxBytes); err != nil {
		return nil, err
	}
	err = s.request("get", key, func(ctx context.Context, core *minio.Core) error {
		var options minio.GetObjectOptions
		options.Set("Range", fmt.Sprintf("bytes=%d-%d", offset, offset+maxBytes-1))
		body, info, header, err := core.GetObject(ctx, s.bucket, s.prefix+key, options)
		if minio.ToErrorResponse(err).StatusCode == http.StatusRequestedRangeNotSatisfiable {
			return nil // the object ends at or before offset
		}
		if err != nil {
			return err
		}
		defer body.Close()
		length, err := transfer.RangeLength(header.Get("Content-Range"), info.Size, offset, maxBytes)
		if err != nil {
			return err
		}
		data = make([]byte, length)
		_, err = io.ReadFull(body, data)
		return err
	})
	if err != nil {
		return nil, err
	}
	return data, nil
}

func (s s3Store) Delete(key string) error {
	if err := objstore.CheckKey(key); err != nil {
		return err
	}
	err := s.request("delete", key, func(ctx context.Context, core *minio.Core) error {
		return core.RemoveObject(ctx, s.bucket, s.prefix+key, minio.RemoveObjectOptions{})
	})
	if errors.Is(err, objstore.ErrNotFound) { // from Google Cloud Storage
		return nil
	}
	return err
}

func (s s3Store) List(prefix, token string) (page objstore.Page, err error) {
	if err := objstore.CheckPrefix(prefix); err != nil {
		return objstore.Page{}, err
	}
	err = s.request("list", prefix, func(_ context.Context, core *minio.Core) error {
		const startAfter, delimiter = "", ""
		result, err := core.ListObjectsV2(s.bucket, s.prefix+prefix, startAfter, token, delimiter, objstore.MaxPageObjects)
		if err != nil {
			return err
		}
		if result.Name == "" { // any XML document parses as an empty listing
			return errNotS3
		}
		if result.IsTruncated && result.NextContinuationToken == token {
			return errors.New("the listing does not advance")
		}
		if result.IsTruncated {
			page.Next = result.NextContinuationToken
		}
		for _, o := range result.Contents {
			// Other keys, such as the folder markers of web consoles, are not pawl's.
			if key, ok := strings.CutPrefix(o.Key, s.prefix); ok && strings.HasPrefix(key, prefix) && objstore.CheckKey(key) == nil {
				archived := o.StorageClass == "GLACIER" || o.StorageClass == "DEEP_ARCHIVE"
				page.Objects = append(page.Objects, objstore.Object{Key: key, Size: o.Size, Archived: archived})
			}
		}
		return nil
	})
	return page, err
}
