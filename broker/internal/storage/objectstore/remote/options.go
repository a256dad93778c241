// Package remote has what the object stores of all clouds share: their options and their HTTP transport.
package remote

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/url"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
)

const (
	// Attempts is how often a request is sent before its error is returned.
	Attempts = 4
	// PartBytes is the size of the parts in which a large object is uploaded.
	PartBytes = 8 << 20
	// ClassBytesMin is the size from which an object gets the configured storage class. The cheaper classes of S3 and
	// Azure bill a smaller object as if it had this size.
	ClassBytesMin = 128 << 10
)

// Options are the settings that every cloud's store takes.
type Options struct {
	// Prefix has no slash at either end, and may be empty.
	Prefix string
	// Endpoint is the URL of the service. Empty: the cloud's own.
	Endpoint string
	// CredentialsFile has static credentials. Exactly one of it and WorkloadIdentity is set.
	CredentialsFile string
	// LastValid, if set, keeps the credentials in use while that file is missing or malformed.
	LastValid *LastValid
	// WorkloadIdentity takes credentials from the platform. Without it, a store never looks for any.
	WorkloadIdentity bool
	// CAFile replaces the system's certificate authorities for the endpoint.
	CAFile string
	// KMSKey names the key under which the service encrypts all new objects. Empty: the bucket's default.
	KMSKey string
	// StorageClass is the class of large objects; see ClassFor. Empty: the bucket's default.
	StorageClass string
	// Uploads is how many parts of PartBytes may be in memory. Default 4.
	Uploads int
	// StallTimeout ends a request that makes no progress. Default 30 s.
	StallTimeout time.Duration
	// Dial, if set, opens all connections, and no proxy is used. Tests set it to DialLoopback.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// Validate checks the prefix and the choice of credentials. It reads no files.
func (o Options) Validate() error {
	switch {
	case o.Prefix != "" && objectstore.CheckName(o.Prefix) != nil:
		return errors.New("the prefix must be printable ASCII without spaces, and no part may be empty or begin with a dot")
	case o.CredentialsFile == "" && !o.WorkloadIdentity:
		return errors.New("the store requires a credentials file, or auto for the platform's workload identity")
	case o.CredentialsFile != "" && o.WorkloadIdentity:
		return errors.New("a credentials file and workload identity exclude each other")
	case strings.ContainsFunc(o.KMSKey, func(r rune) bool { return r <= ' ' || r > '~' }):
		return errors.New("the KMS key must be printable ASCII without spaces")
	}
	return nil
}

// EndpointOr parses the endpoint, or fallback if there is none. Its error does not quote the endpoint, which may
// contain a password.
func (o Options) EndpointOr(fallback string) (*url.URL, error) {
	text := strings.TrimSuffix(cmp.Or(o.Endpoint, fallback), "/")
	u, err := url.Parse(text)
	if err != nil || u.Host == "" || text != "http://"+u.Host && text != "https://"+u.Host {
		return nil, errors.New("the endpoint must be http://host[:port] or https://host[:port]")
	}
	return u, nil
}

// KeyPrefix precedes an object's name in the bucket. It is empty, or ends with a slash.
func (o Options) KeyPrefix() string { return strings.TrimPrefix(o.Prefix+"/", "/") }

// ClassFor returns the storage class for Create. Small objects get none, and neither does anything that Replace writes,
// because the cheaper classes bill each version for a minimum size and duration.
func (o Options) ClassFor(size int64) string {
	if size < ClassBytesMin {
		return ""
	}
	return o.StorageClass
}
