// Package server is the server on which all client protocols run. Each protocol is a package below this one.
//
// A protocol declares itself with a Protocol, and has one line in package frontend. The broker gives it a Server, on
// which it installs a handler with HandleTCP, HandleHTTP or grpcdoor.Handle. The Server accepts and limits
// connections, applies the readiness gate, recovers panics and shuts down. Package linetest is a complete example.
package server

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/spf13/pflag"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// Protocol describes a front end to the broker.
type Protocol struct {
	// Name is in lower case. It appears in flags, metric labels, the log and the ready line.
	Name string
	// Title names the protocol in help and errors.
	Title string
	// Listener is the listener's name in capitals, for the audit log and --tls-names.
	Listener string
	// DefaultAddr is the default of the address flag. If it is empty, the protocol is disabled by default.
	DefaultAddr string
	// AddrFlag and AddrUsage replace the name (NAME-addr) and the help of the address flag.
	AddrFlag, AddrUsage string
	// Flags declares further flags, each with a single value. Start reads them from Host.Flags. A string flag named
	// advertise-NAME-addr sets the advertised address. Flags may be nil.
	Flags func(*pflag.FlagSet)
	// Reauthenticates keeps a connection open when its certificate expires. The protocol must then refuse requests
	// until the client has logged in again.
	Reauthenticates bool
	// Audience decides when a sick broker sends the protocol's clients away.
	Audience Audience
	// Start installs the protocol's handler. It is called only if the protocol has a listener.
	Start func(*Server, Host) error
}

// AddrOption is the name of the flag that sets the listen address.
func (p *Protocol) AddrOption() string { return cmp.Or(p.AddrFlag, p.Name+"-addr") }

// FlagSet returns a new set of the protocol's flags.
func (p *Protocol) FlagSet() *pflag.FlagSet {
	fs := pflag.NewFlagSet(p.Name, pflag.ContinueOnError)
	fs.SortFlags = false
	fs.String(p.AddrOption(), p.DefaultAddr,
		cmp.Or(p.AddrUsage, "listen address for "+p.Title+" clients; empty: disabled"))
	if p.Flags != nil {
		p.Flags(fs)
	}
	return fs
}

// Host is what a protocol may know about the broker that runs it.
type Host struct {
	// Flags holds the values of the protocol's flags.
	Flags *pflag.FlagSet

	// These repeat the broker's configuration.
	ID                             api.BrokerID
	DataDir, AdvertiseHost         string
	MaxMessageBytes, FetchBytes    int
	AppendTimeout, SessionLifetime time.Duration

	// Now is the broker's clock. Believed does not follow a jump ahead, and is for expiry.
	Now, Believed func() time.Time
	// ShuttingDown reports whether the broker has begun to stop. It transfers leadership before it stops the Server.
	ShuttingDown func() bool
	// CaughtUp returns nil while /readyz passes, and otherwise the reason.
	CaughtUp func() error
	// Level returns the cluster's feature level. It fails with the code if that seems below want but may be stale.
	Level func(want feature.Level, code api.Code) (feature.Level, error)
	// Version is the broker's release.
	Version string
	// Addr returns the address of a protocol's listener, or nothing if it has none.
	Addr func(protocol string) string
	// AddrOf is Addr for any broker. It fails if that broker does not answer within a second.
	AddrOf func(ctx context.Context, id api.BrokerID, protocol string) (string, error)
	// FullDisks lists the brokers that report a full disk.
	FullDisks func() []api.BrokerID
	// CheckDisk returns CodeStorageFull while this broker's replica of a partition refuses records because of its disk.
	CheckDisk func(api.TopicPartition) error
	// UnattendedPulsarState lists the partitions that this broker leads under memory pressure, and whose deduplication
	// state the listener has not loaded.
	UnattendedPulsarState func() []api.TopicPartition
	// CertificateExpires returns when the broker's certificate expires, or the zero time if it has none.
	CertificateExpires func() time.Time
	// Secured is true if all clients authenticate and ACLs apply.
	Secured bool
	// Unchecked bypasses ACLs and quotas. It is for background work, never for a client's request.
	Unchecked api.Broker
	// Catalog reads the objects that protocols keep in the metadata.
	Catalog catalog.Source
	// LocalCatalog returns this broker's copy at once, regardless of ACLs. It may lag.
	LocalCatalog func() catalog.Catalog
	// TopicName resolves a topic ID regardless of ACLs.
	TopicName func(id [16]byte) (name string, ok bool)
	// TopicTraits returns some of a topic's settings regardless of ACLs.
	TopicTraits func(id [16]byte) TopicTraits
	// RenewsLocks returns a share group's share.renew.acknowledge.enable regardless of ACLs. It takes the stored name.
	RenewsLocks func(group string) bool
	// IgnoredSettings are the defaults of the topic settings that are accepted only for compatibility with Kafka.
	IgnoredSettings []api.TopicSetting
	// MaxBatchBytes returns a topic's max.message.bytes regardless of ACLs.
	MaxBatchBytes func(topicID [16]byte) int
	// LimitsBatches reports, regardless of ACLs, whether a topic is a queue or has a configured max.message.bytes.
	LimitsBatches func(topicID [16]byte) bool
	// FollowTopics calls changed, regardless of ACLs, after topics were created, deleted or given more partitions, and
	// after permissions may have changed. Its first call reports the latter. It returns when ctx ends.
	FollowTopics func(ctx context.Context, changed func(topics []string, permissions bool))
	// ExpiresAtOnce reports, regardless of ACLs, whether a record with this timestamp is beyond a topic's retention.ms.
	ExpiresAtOnce func(topicID [16]byte, timestampMs int64) bool
	// Metrics returns a handler for metrics, profiles and probes that passes other requests to rest, which may be nil.
	Metrics func(rest http.Handler) http.Handler
}

// TopicTraits are settings of a topic that change how a protocol answers. They are false for an unknown topic.
type TopicTraits struct {
	CompactsOnly  bool // cleanup.policy is compact, without delete
	LogAppendTime bool // message.timestamp.type
	Tiered        bool // remote.storage.enable
}
