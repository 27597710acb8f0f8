// Package s3 is a backup.Bucket in an S3-compatible object store. It has no default endpoint, and never asks a
// metadata service for credentials.
package s3

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/node/backup"
)

const scheme = "s3://"

// IsURL reports whether text is the address of a bucket rather than a local folder.
func IsURL(text string) bool { return strings.HasPrefix(text, scheme) }

// Address is a folder in a bucket.
type Address struct{ bucket, prefix string }

// Parse reads s3://BUCKET/PATH. The path may be empty.
func Parse(text string) (Address, error) {
	bucket, path, _ := strings.Cut(strings.TrimPrefix(text, scheme), "/")
	path = strings.TrimSuffix(path, "/")
	if !IsURL(text) || s3utils.CheckValidBucketName(bucket) != nil || strings.Contains(bucket, ":") || path != "" && (path == "." || !fs.ValidPath(path)) {
		return Address{}, fmt.Errorf("%q: want s3://BUCKET/PATH", text)
	}
	if path != "" {
		path += "/"
	}
	return Address{bucket, path}, nil
}

// Config says where the object store is, and how to sign in.
type Config struct {
	Endpoint, Region     string
	AccessKey, SecretKey string
	Addressing           string // auto (or empty), path or virtual
	DualStack            string // auto (or empty), true or false
	// Environment holds variables as NAME=VALUE. The AWS_ variables supply defaults for empty fields; the two keys count as a pair.
	Environment []string
}

// Variables returns the part of an environment that a Config reads.
func Variables(environment []string) (used []string) {
	for _, v := range environment {
		if strings.HasPrefix(v, "AWS_") || strings.HasPrefix(v, "HOME=") {
			used = append(used, v)
		}
	}
	return used
}

func (c *Config) variable(name string) string {
	for _, v := range slices.Backward(c.Environment) {
		if text, found := strings.CutPrefix(v, name+"="); found {
			return text
		}
	}
	return ""
}

func (c *Config) region() string {
	return cmp.Or(c.Region, c.variable("AWS_REGION"), c.variable("AWS_DEFAULT_REGION"))
}

func (c *Config) endpoint() (*url.URL, error) {
	text := cmp.Or(c.Endpoint, c.variable("AWS_ENDPOINT_URL_S3"), c.variable("AWS_ENDPOINT_URL"))
	if text == "" {
		return nil, errors.New("the endpoint of the object store is missing: set $AWS_ENDPOINT_URL, or backup.endpoint of a location, or --endpoint of a command")
	}
	u, err := url.Parse(strings.TrimSuffix(text, "/"))
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.Path != "" || u.RawQuery != "" || u.User != nil {
		return nil, errors.New("the endpoint of the object store is invalid: want https://HOST or http://HOST, with an optional port")
	}
	return u, nil
}

func (c *Config) credentials() (*credentials.Credentials, error) {
	if c.AccessKey != "" {
		return credentials.NewStaticV4(c.AccessKey, c.SecretKey, ""), nil
	}
	if id, secret := c.variable("AWS_ACCESS_KEY_ID"), c.variable("AWS_SECRET_ACCESS_KEY"); id != "" && secret != "" {
		return credentials.NewStaticV4(id, secret, c.variable("AWS_SESSION_TOKEN")), nil
	}
	missing := errors.New("the credentials of the object store are missing: set $AWS_ACCESS_KEY_ID and $AWS_SECRET_ACCESS_KEY, or $AWS_SHARED_CREDENTIALS_FILE")
	file := c.variable("AWS_SHARED_CREDENTIALS_FILE")
	if home := c.variable("HOME"); file == "" && home != "" {
		file = filepath.Join(home, ".aws", "credentials")
	}
	if file == "" {
		return nil, missing
	}
	profile := cmp.Or(c.variable("AWS_PROFILE"), "default")
	fromFile := credentials.NewFileAWSCredentials(file, profile)
	if v, err := fromFile.GetWithContext(nil); err != nil || v.AccessKeyID == "" { // the parser's error could quote a secret
		return nil, fmt.Errorf("%w; profile %q cannot be read from %s", missing, profile, file)
	}
	return fromFile, nil
}

// Bucket implements backup.Bucket.
type Bucket struct {
	Address    Address
	client     minio.Core
	transport  *http.Transport
	retrier    *retrier    // nil unless RetryReads was called
	answered   atomic.Bool // the object store has answered a read, so the endpoint is right
	sawVersion atomic.Bool // the last upload got a version id
}

const (
	responseTimeout = 30 * time.Second
	// callTimeout ends a transfer that hangs. An upload also gets the time that it takes at minBytesPerSecond.
	callTimeout       = 10 * time.Minute
	minBytesPerSecond = 32 << 10
	maxAttempts       = 4
)

// Open checks the settings. It makes no request.
func Open(address string, c Config, network env.Net) (*Bucket, error) {
	a, err := Parse(address)
	if err != nil {
		return nil, err
	}
	endpoint, err := c.endpoint()
	if err != nil {
		return nil, err
	}
	creds, err := c.credentials()
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{DialContext: network.Dial, Proxy: http.ProxyFromEnvironment, DisableCompression: true, MaxIdleConnsPerHost: 8,
		IdleConnTimeout: time.Minute, TLSHandshakeTimeout: responseTimeout, ResponseHeaderTimeout: responseTimeout}
	lookup, err := c.bucketLookup(endpoint)
	if err != nil {
		return nil, err
	}
	client, err := minio.New(endpoint.Host, &minio.Options{Creds: creds, Secure: endpoint.Scheme == "https", Transport: transport, MaxRetries: maxAttempts,
		Region: c.region(), BucketLookup: lookup})
	if err != nil {
		return nil, fmt.Errorf("the endpoint of the object store is invalid: %w", err)
	}
	if err := c.setDualStack(client); err != nil {
		return nil, err
	}
	return &Bucket{Address: a, client: minio.Core{Client: client}, transport: transport}, nil
}

// Close releases the connections.
func (b *Bucket) Close() { b.transport.CloseIdleConnections() }

func (b *Bucket) wrapError(action, name string, err error) error {
	if err == nil {
		return nil
	}
	switch minio.ToErrorResponse(err).Code {
	case minio.NoSuchKey:
		err = fs.ErrNotExist
	case "InvalidObjectState":
		err = fmt.Errorf("%w: retrieve it with the tools of the object store, and let no lifecycle rule archive objects under this path", backup.ErrArchived)
	}
	return fmt.Errorf("%s %s%s/%s%s: %w", action, scheme, b.Address.bucket, b.Address.prefix, name, err)
}

// Put implements backup.Bucket. The object store compares a checksum before it accepts the object.
func (b *Bucket) Put(ctx context.Context, name string, data []byte) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout+time.Duration(len(data)/minBytesPerSecond)*time.Second)
	defer cancel()
	info, err := b.client.Client.PutObject(ctx, b.Address.bucket, b.Address.prefix+name, bytes.NewReader(data), int64(len(data)),
		minio.PutObjectOptions{DisableMultipart: true, SendContentMd5: true, DisableContentSha256: true})
	if err == nil {
		b.sawVersion.Store(info.VersionID != "" && info.VersionID != "null")
	}
	return b.wrapError("upload", name, err)
}

// Get implements backup.Bucket.
func (b *Bucket) Get(ctx context.Context, name string) (data []byte, err error) {
	err = b.retry(ctx, func() (err error) {
		data, err = b.download(ctx, name)
		return err
	})
	return data, err
}

// download repeats a transfer that breaks off, which the library does not.
func (b *Bucket) download(ctx context.Context, name string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	for attempt := 1; ; attempt++ {
		body, _, _, err := b.client.GetObject(ctx, b.Address.bucket, b.Address.prefix+name, minio.GetObjectOptions{})
		if err != nil {
			return nil, b.wrapError("download", name, err)
		}
		b.answered.Store(true)
		data, err := io.ReadAll(body)
		if err = errors.Join(err, body.Close()); err == nil || attempt == maxAttempts {
			return data, b.wrapError("download", name, err)
		}
	}
}

// List implements backup.Bucket. A listing that breaks off continues after its last object.
func (b *Bucket) List(ctx context.Context, prefix string) (objects []backup.Object, err error) {
	for after, complete := "", false; !complete; {
		err := b.retry(ctx, func() error {
			more, err := b.listAfter(ctx, prefix, after)
			if complete = err == nil; len(more) == 0 {
				return err
			}
			objects, after = append(objects, more...), b.Address.prefix+more[len(more)-1].Name
			return nil // progress restarts the retry period; a lasting error recurs
		})
		if err != nil {
			return nil, err
		}
	}
	b.answered.Store(true)
	return objects, nil
}

// listAfter lists the objects whose keys follow after. With an error, it returns those that it has received.
func (b *Bucket) listAfter(ctx context.Context, prefix, after string) (objects []backup.Object, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Hour) // a long retention takes thousands of requests
	defer cancel()
	for o := range b.client.ListObjectsIter(ctx, b.Address.bucket, minio.ListObjectsOptions{Prefix: b.Address.prefix + prefix, Recursive: true, StartAfter: after}) {
		if o.Err != nil {
			return objects, b.wrapError("list", prefix, o.Err)
		}
		b.answered.Store(true)
		if rest, found := strings.CutPrefix(o.Key, b.Address.prefix+prefix); found && o.Key > after {
			objects = append(objects, backup.Object{Name: prefix + rest, Size: o.Size, Modified: o.LastModified,
				Archived: o.StorageClass == "GLACIER" || o.StorageClass == "DEEP_ARCHIVE"})
		}
	}
	return objects, b.wrapError("list", prefix, ctx.Err()) // the library ends a cancelled listing without an error
}

// Delete implements backup.Bucket.
func (b *Bucket) Delete(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return b.wrapError("delete", name, b.client.RemoveObject(ctx, b.Address.bucket, b.Address.prefix+name, minio.RemoveObjectOptions{}))
}
