package kafka

import (
	"cmp"
	"context"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/base/panics"
)

// DescribeConfigs, versions 0 to 4. v1: sources and synonyms; v3: types and documentation; v4: flexible. Topics,
// brokers and groups have settings. A broker tells only its own. Under an empty name it tells the settings that were
// altered for all brokers.

// configSources are Kafka's numbers of the sources.
var configSources = map[api.ConfigSource]kmsg.ConfigSource{
	api.SourceTopic:          kmsg.ConfigSourceDynamicTopicConfig,
	api.SourceDynamicBroker:  kmsg.ConfigSourceDynamicBrokerConfig,
	api.SourceDynamicDefault: kmsg.ConfigSourceDynamicDefaultBrokerConfig,
	api.SourceStaticBroker:   kmsg.ConfigSourceStaticBrokerConfig,
	api.SourceGroup:          8, // DYNAMIC_GROUP_CONFIG, which kmsg does not name
	api.SourceDefault:        kmsg.ConfigSourceDefaultConfig,
}

// groupsAtOnce is how many groups a request reads concurrently, so that they share their waits for the metadata quorum.
const groupsAtOnce = 100

func (s *service) describeConfigs(ctx context.Context, _ *request, req *kmsg.DescribeConfigsRequest) reply {
	resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
	count := map[resource]int{}
	for _, in := range req.Resources {
		count[resource{in.ResourceType, in.ResourceName}]++
	}
	resp.Resources = make([]kmsg.DescribeConfigsResponseResource, len(req.Resources))
	describe := func(i int) {
		in := &req.Resources[i]
		out := kmsg.NewDescribeConfigsResponseResource()
		out.ResourceType, out.ResourceName = in.ResourceType, in.ResourceName
		var configs []api.BrokerSetting
		err := errTwice(count[resource{in.ResourceType, in.ResourceName}])
		if err == nil {
			configs, err = s.configsOf(ctx, in.ResourceType, in.ResourceName)
		}
		out.ErrorCode, out.ErrorMessage = codeOf(err, admin), messageOf(err)
		for _, c := range configs {
			if len(in.ConfigNames) == 0 || slices.Contains(in.ConfigNames, c.Key) {
				out.Configs = append(out.Configs, toConfig(c, req))
			}
		}
		resp.Resources[i] = out
	}
	var g panics.Group
	g.SetLimit(groupsAtOnce)
	for i, in := range req.Resources {
		if in.ResourceType != kmsg.ConfigResourceTypeGroupConfig {
			describe(i)
			continue
		}
		g.Go(func() error {
			describe(i)
			return nil
		})
	}
	_ = g.Wait()
	return resp
}

// configsOf lists the settings of a topic, a broker or a group.
func (s *service) configsOf(
	ctx context.Context, kind kmsg.ConfigResourceType, name string,
) ([]api.BrokerSetting, error) {
	switch kind {
	case kmsg.ConfigResourceTypeTopic:
		settings, err := s.topicSettings(ctx, name)
		if err != nil {
			return nil, err
		}
		out := make([]api.BrokerSetting, len(settings))
		for i, c := range settings {
			out[i] = api.BrokerSetting{
				ConfigValue: api.ConfigValue{Key: c.Key, Value: c.Value, Source: c.Source}, Type: c.Type,
				Documentation: c.Documentation, Synonyms: c.Synonyms,
			}
		}
		return out, nil
	case kmsg.ConfigResourceTypeBroker:
		id, err := brokerNamed(name)
		if err != nil {
			return nil, err
		}
		return s.broker.BrokerSettings(ctx, id)
	}
	if kind == kmsg.ConfigResourceTypeGroupConfig {
		return s.broker.GroupSettings(ctx, name)
	}
	return nil, errKind(kind)
}

// topicSettings lists the settings of a topic. The list has the ignored settings even if they are not set.
func (s *service) topicSettings(ctx context.Context, name string) ([]api.TopicSetting, error) {
	settings, err := s.broker.TopicSettings(ctx, name)
	if codeOf(err, admin) == errUnknownTopicOrPartition && unknownTopic(name, true) == errInvalidTopic {
		err = api.Errorf(api.CodeInvalidTopic, "%q is not a valid topic name", name)
	}
	if err != nil {
		return nil, err
	}
	ignored := s.opts.IgnoredSettings
	if slices.ContainsFunc(settings, func(c api.TopicSetting) bool { return c.Key == "flush" && c.Value != "quorum" }) {
		// The defaults of flush.messages and flush.ms say that each append is synced.
		ignored = slices.DeleteFunc(slices.Clone(ignored),
			func(c api.TopicSetting) bool { return c.Key == "flush.messages" || c.Key == "flush.ms" })
	}
	settings = onceBy(slices.Concat(settings, ignored), func(c api.TopicSetting) string { return c.Key })
	slices.SortFunc(settings, func(a, b api.TopicSetting) int { return cmp.Compare(a.Key, b.Key) })
	return settings, nil
}

// brokerNamed returns the broker that the name of a resource means: api.NoBroker for all of them.
func brokerNamed(name string) (api.BrokerID, error) {
	if name == "" {
		return api.NoBroker, nil
	}
	id, err := strconv.ParseInt(name, 10, 32)
	if err != nil || id < 0 {
		return api.NoBroker, api.Errorf(api.CodeInvalidRequest, "a broker resource name must be a broker ID, not %q", name)
	}
	return api.BrokerID(id), nil
}

func errKind(kind kmsg.ConfigResourceType) error {
	return api.Errorf(api.CodeInvalidRequest,
		"resource type %d has no settings here: only topics, brokers and groups do", kind)
}

func toConfig(s api.BrokerSetting, req *kmsg.DescribeConfigsRequest) kmsg.DescribeConfigsResponseResourceConfig {
	c := kmsg.NewDescribeConfigsResponseResourceConfig()
	c.Name, c.Value, c.ReadOnly, c.Source = s.Key, text(s.Value), s.ReadOnly, configSources[s.Source]
	c.IsDefault = s.Source == api.SourceDefault
	c.ConfigType = kmsg.ConfigType(s.Type)
	if req.IncludeDocumentation {
		c.Documentation = orNil(s.Documentation)
	}
	if !req.IncludeSynonyms {
		return c
	}
	for _, v := range s.Synonyms {
		synonym := kmsg.NewDescribeConfigsResponseResourceConfigConfigSynonym()
		synonym.Name, synonym.Value, synonym.Source = v.Key, text(v.Value), configSources[v.Source]
		c.ConfigSynonyms = append(c.ConfigSynonyms, synonym)
	}
	return c
}
