package kafka

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// AlterConfigs, versions 0 to 2. v2: flexible. It replaces all settings of a topic, a broker or a group: those that the
// request does not name are unset.

func (s *service) alterConfigs(ctx context.Context, _ *request, req *kmsg.AlterConfigsRequest) reply {
	resp := req.ResponseKind().(*kmsg.AlterConfigsResponse)
	count := map[resource]int{}
	for _, in := range req.Resources {
		count[resource{in.ResourceType, in.ResourceName}]++
	}
	for i := range req.Resources {
		in := &req.Resources[i]
		out := kmsg.NewAlterConfigsResponseResource()
		out.ResourceType, out.ResourceName = in.ResourceType, in.ResourceName
		err := errTwice(count[resource{in.ResourceType, in.ResourceName}])
		if err == nil {
			err = s.replaceConfigs(ctx, in, req.ValidateOnly)
		}
		out.ErrorCode, out.ErrorMessage = codeOf(err, admin), messageOf(err)
		resp.Resources = append(resp.Resources, out)
	}
	return resp
}

// resource names a topic, a broker or a group.
type resource struct {
	kind kmsg.ConfigResourceType
	name string
}

// errTwice refuses what is in a request more than once.
func errTwice(count int) error {
	if count > 1 {
		return api.Errorf(api.CodeInvalidRequest, "it appears more than once in the request")
	}
	return nil
}

func (s *service) replaceConfigs(ctx context.Context, in *kmsg.AlterConfigsRequestResource, validateOnly bool) error {
	set := map[string]string{}
	for _, c := range in.Configs {
		if _, twice := set[c.Name]; twice {
			return api.Errorf(api.CodeInvalidRequest, "%s appears more than once in the request", c.Name)
		}
		if c.Value == nil {
			return errNull(c.Name)
		}
		set[c.Name] = *c.Value
	}
	switch in.ResourceType {
	case kmsg.ConfigResourceTypeBroker:
		id, err := brokerNamed(in.ResourceName)
		if err != nil {
			return err
		}
		return s.broker.AlterBroker(ctx,
			api.AlterBrokerRequest{Broker: id, Set: set, Replace: true, ValidateOnly: validateOnly})
	case kmsg.ConfigResourceTypeGroupConfig:
		if _, named := set[api.SubscriptionTopic]; !named {
			switch _, err := s.broker.DescribeSubscription(ctx, in.ResourceName); {
			case err == nil:
				return errLeftOut(api.SubscriptionTopic, "the subscription")
			case api.CodeOf(err).Retriable(): // it may be one
				return err
			}
		}
		return s.broker.AlterGroup(ctx,
			api.AlterGroupRequest{Group: in.ResourceName, Set: set, Replace: true, ValidateOnly: validateOnly})
	case kmsg.ConfigResourceTypeTopic:
	default:
		return errKind(in.ResourceType)
	}
	now, err := s.currentSettings(ctx, in.ResourceName)
	if err != nil {
		return err
	}
	var unset []string
	for _, c := range now {
		if _, named := set[c.Key]; !named && !c.IsDefault {
			if c.Key == "queue" && c.Value == "true" {
				return errLeftOut(c.Key, "the queue, whose messages retention would remove")
			}
			unset = append(unset, c.Key)
		}
	}
	return s.alterTopic(ctx, in.ResourceName, now, set, unset, validateOnly)
}

// errLeftOut is for a tool that knows only Kafka's settings, and would end something by leaving one out.
func errLeftOut(key, what string) error {
	return api.Errorf(api.CodeInvalidConfig, "AlterConfigs resets omitted settings, and resetting %s would remove "+
		"%s: include all settings, or use IncrementalAlterConfigs", key, what)
}

// currentSettings returns the settings of a topic that a change begins with. By old ones, what was set a moment ago by
// way of another broker would not be unset, and a list would lose what was added to it.
func (s *service) currentSettings(ctx context.Context, topic string) ([]api.TopicSetting, error) {
	if topic == "" {
		return nil, api.Errorf(api.CodeInvalidRequest, "the topic has no name: defaults are settings of the brokers")
	}
	if err := s.broker.AwaitCurrent(ctx); err != nil {
		return nil, err
	}
	return s.topicSettings(ctx, topic)
}

func errNull(name string) error {
	return api.Errorf(api.CodeInvalidRequest,
		"%s has no value: delete it with IncrementalAlterConfigs, or leave it out", name)
}

// alterTopic changes the settings of a topic. To unset what is not set, or is no setting at all, has no effect, as in
// Kafka: tools do so to be sure.
func (s *service) alterTopic(
	ctx context.Context, name string, now []api.TopicSetting, set map[string]string, unset []string, validateOnly bool,
) error {
	unset = slices.DeleteFunc(unset, func(key string) bool {
		c, known := settingNamed(now, key)
		return !known || c.IsDefault
	})
	_, err := s.broker.AlterTopic(ctx,
		api.AlterTopicRequest{Name: name, Set: set, Unset: unset, ValidateOnly: validateOnly})
	return err
}

func settingNamed(list []api.TopicSetting, key string) (api.TopicSetting, bool) {
	for _, s := range list {
		if s.Key == key {
			return s, true
		}
	}
	return api.TopicSetting{}, false
}
