package links

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// DescribeConfigs returns some kilobytes for each topic. A Flotilla source names a digest of their settings, so that a
// round asks for them only after a change.

const (
	// describedKey is that of described in round.memory, where the other keys are the names of copiers.
	describedKey = "topic settings"
	// describedFor is how long described is used. The digest does not cover the defaults of another release.
	describedFor = 5 * time.Minute
)

// described is the settings of the source's topics.
type described struct {
	digest    string
	names     []string
	at        time.Time
	resources []kmsg.DescribeConfigsResponseResource
	// confirmed says that an earlier round had the same digest. The broker that describes may lag behind the digest.
	confirmed bool
}

// settingsDigest covers the settings of topics, and the defaults that were changed at run time.
func settingsDigest(s *metadata.State, topics []*metadata.Topic) string {
	h := sha256.New()
	fmt.Fprintf(h, "%q", s.BrokerSettings)
	for _, t := range topics {
		fmt.Fprintf(h, "%q%d%q", t.Name, t.Incarnation, t.Settings)
	}
	return hex.EncodeToString(h.Sum(nil))
}

// describeTopics returns the settings that settingsOf uses. The caller may reorder the result.
func (r *round) describeTopics(
	ctx context.Context, names []string, digest string,
) ([]kmsg.DescribeConfigsResponseResource, error) {
	stored, _ := r.memory.Load(describedKey)
	last, _ := stored.(described)
	same := digest != "" && digest == last.digest && slices.Equal(names, last.names)
	if same && last.confirmed && !r.final && time.Since(last.at) < describedFor {
		return last.resources, nil
	}
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, name := range names {
		req.Resources = append(req.Resources,
			kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name})
	}
	resp, err := req.RequestWith(ctx, r.src)
	if err != nil {
		return nil, fmt.Errorf("reading the source's topic settings: %w", err)
	}
	complete := len(resp.Resources) == len(names)
	for i := range resp.Resources {
		res := &resp.Resources[i]
		complete = complete && res.ErrorCode == 0
		res.Configs = slices.Clone(slices.DeleteFunc(res.Configs, func(c kmsg.DescribeConfigsResponseResourceConfig) bool {
			return c.Source != kmsg.ConfigSourceDynamicTopicConfig && !slices.Contains(inherited, c.Name)
		}))
	}
	r.memory.Store(describedKey, described{digest, names, time.Now(), resp.Resources, same && complete})
	return resp.Resources, nil
}

// ownSettings is Config.DescribeSettings, once in a round for all topics that set the same.
func (r *round) ownSettings(set map[string]string) []api.TopicSetting {
	key := fmt.Sprintf("%q", set)
	if r.own[key] == nil {
		if len(r.own) >= perRequest || r.own == nil {
			r.own = map[string][]api.TopicSetting{}
		}
		r.own[key] = r.cfg.DescribeSettings(set, 1)
	}
	return r.own[key]
}
