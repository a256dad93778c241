package links

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/mirror/source"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

var (
	errNotFlotilla = refused("a switchover needs a Flotilla source: stop the producers and promote instead")
	errDenied      = refused("the mirror's user lacks a permission on the source cluster: " +
		"DESCRIBE to copy queue positions, or ALTER for a switchover")
)

// remote is a connection to the source of a link.
type remote struct {
	*source.Client
	link *metadata.Mirror
	// opened is the link's source with its secrets decrypted.
	opened metadata.MirrorSource
}

type sourceTopics = map[string]kmsg.MetadataResponseTopic

func (e *Engine) connect(m *metadata.Mirror) (remote, error) {
	opened, err := e.route.Metadata.OpenSource(m)
	if err != nil {
		return remote{}, err
	}
	c, err := source.New(source.Config(opened), e.cfg.Dial)
	if err != nil {
		return remote{}, invalid("%v", err)
	}
	return remote{c, m, opened}, nil
}

func orEmpty(s *string) string { return *cmp.Or(s, new(string)) }

// mirrorable excludes internal names.
func mirrorable(name string) bool { return !strings.HasPrefix(tenancy.Local(name), "__") }

// compile compiles a pattern for whole names. An empty pattern matches all.
func compile(pattern string) (*regexp.Regexp, error) {
	if len(pattern) > maxPatternBytes {
		return nil, invalid("a pattern has at most %d bytes", maxPatternBytes)
	}
	re, err := regexp.Compile(cmp.Or(pattern, "(?s).*"))
	if err != nil {
		return nil, invalid("pattern %q: %v", pattern, err)
	}
	re.Longest()
	return re, nil
}

// matcher returns a function that selects stored names. The pattern applies to the names within each covered tenant.
func matcher(pattern string, covers func(tenancy.Key) bool) (func(string) bool, error) {
	re, err := compile(pattern)
	return func(name string) bool {
		tenant, local := tenancy.Split(name)
		return local != "" && mirrorable(name) && covers(tenant) && re.FindString(local) == local
	}, err
}

// checkCluster refuses a cluster that is not the link's source.
func (r remote) checkCluster(id string) error {
	if want := r.link.SourceClusterID; want != "" && id != want {
		return refused("%s belongs to cluster %q, not to %q. If that was restored, fail over, or else pause the mirror "+
			"and create it again", r.link.Source, id, want)
	}
	return nil
}

// topics returns the source's cluster ID and its topics that match the link.
func (r remote) topics(ctx context.Context) (string, sourceTopics, error) {
	matches, err := matcher(r.link.Topics, r.link.Options.TenantMatcher())
	if err != nil {
		return "", nil, err
	}
	resp, err := r.Metadata(ctx, nil)
	if err != nil {
		return "", nil, fmt.Errorf("cannot reach %s: %w", r.link.Source, err)
	}
	id := orEmpty(resp.ClusterID)
	if err := r.checkCluster(id); err != nil {
		return "", nil, err
	}
	ofTenants, err := r.describeTenantTopics(ctx, matches)
	if err != nil {
		return "", nil, err
	}
	out := sourceTopics{}
	for _, t := range slices.Concat(resp.Topics, ofTenants) {
		if name := orEmpty(t.Topic); !t.IsInternal && matches(name) {
			out[name] = t
		}
	}
	return id, out, nil
}

// tenantTopics returns the stored names of the topics of some tenants. A source that does not tell has none.
func (r remote) tenantTopics(ctx context.Context, pattern string) ([]string, error) {
	if pattern == "" {
		return nil, nil
	}
	reply, _, err := r.inspect(ctx, mirror.InspectRequest{Tenants: pattern})
	return reply.TenantTopics, err
}

func (r remote) describeTenantTopics(
	ctx context.Context, matches func(string) bool,
) ([]kmsg.MetadataResponseTopic, error) {
	names, err := r.tenantTopics(ctx, r.link.Options.Tenants)
	names = slices.DeleteFunc(names, func(name string) bool { return !matches(name) })
	if err != nil || len(names) == 0 {
		return nil, err
	}
	resp, err := r.Metadata(ctx, names)
	if err != nil {
		return nil, fmt.Errorf("cannot reach %s: %w", r.link.Source, err)
	}
	deleted := func(t kmsg.MetadataResponseTopic) bool { return t.ErrorCode == kerr.UnknownTopicOrPartition.Code }
	return slices.DeleteFunc(resp.Topics, deleted), nil
}

// peer sends a request that only Flotilla answers. Other sources give errNotFlotilla.
func (r remote) peer(ctx context.Context, in mirror.PeerRequest) (out mirror.PeerReply, err error) {
	data, err := in.Encode()
	if err != nil {
		return out, err
	}
	req := kmsg.NewPtrDescribeClusterRequest()
	req.UnknownTags.Set(mirror.PeerTag, data)
	resp, err := req.RequestWith(ctx, r)
	if err != nil {
		if r.lacks(ctx, req.Key()) {
			err = errNotFlotilla
		}
		return out, err
	}
	err = errNotFlotilla
	resp.UnknownTags.Each(func(tag uint32, value []byte) {
		if tag == mirror.PeerTag {
			err = json.Unmarshal(value, &out)
		}
	})
	switch code := resp.ErrorCode; {
	case err != nil || code == 0:
		return out, err
	case code == kerr.ClusterAuthorizationFailed.Code:
		return out, errDenied
	case code == kerr.PolicyViolation.Code || code == kerr.InvalidRequest.Code:
		return out, refused("at the source: %s", orEmpty(resp.ErrorMessage))
	}
	return out, fmt.Errorf("at the source: %s", orEmpty(resp.ErrorMessage))
}

// lacks reports whether the source is known not to support an API.
func (r remote) lacks(ctx context.Context, key int16) bool {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "flotilla-mirror", "1"
	resp, err := req.RequestWith(ctx, r)
	return err == nil && resp.ErrorCode == 0 &&
		!slices.ContainsFunc(resp.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == key })
}

// inspect returns an empty reply if the source is not Flotilla, or denies the request.
func (r remote) inspect(ctx context.Context, req mirror.InspectRequest) (out mirror.PeerReply, denied bool, err error) {
	out, err = r.peer(ctx, mirror.PeerRequest{Inspect: req})
	if denied = err == errDenied; denied || err == errNotFlotilla {
		err = nil
	}
	return out, denied, err
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// ends returns the source's high watermarks by topic and partition.
func (r remote) ends(ctx context.Context, topics []*metadata.Topic) (map[string][]int64, error) {
	out := map[string][]int64{}
	if len(topics) == 0 {
		return out, nil
	}
	req := kmsg.NewPtrListOffsetsRequest()
	for _, t := range topics {
		asked := kmsg.ListOffsetsRequestTopic{Topic: t.Name}
		for _, p := range t.Partitions {
			part := kmsg.NewListOffsetsRequestTopicPartition()
			part.Partition, part.Timestamp = p.Partition, -1
			asked.Partitions, out[t.Name] = append(asked.Partitions, part), append(out[t.Name], -1)
		}
		req.Topics = append(req.Topics, asked)
	}
	resp, err := req.RequestWith(ctx, r)
	if err != nil {
		return nil, fmt.Errorf("reading the source's end offsets: %w", err)
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return nil, fmt.Errorf("%s/%d at the source: %w", t.Topic, p.Partition, err)
			}
			if p.Partition >= 0 && int(p.Partition) < len(out[t.Topic]) {
				out[t.Topic][p.Partition] = p.Offset
			}
		}
	}
	return out, nil
}
