package kafka

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
)

// IncrementalAlterConfigs, versions 0 to 1. v1: flexible (KIP-339).

func (s *service) incrementalAlterConfigs(
	ctx context.Context, _ *request, req *kmsg.IncrementalAlterConfigsRequest,
) reply {
	resp := req.ResponseKind().(*kmsg.IncrementalAlterConfigsResponse)
	count := map[resource]int{}
	for _, in := range req.Resources {
		count[resource{in.ResourceType, in.ResourceName}]++
	}
	for i := range req.Resources {
		in := &req.Resources[i]
		out := kmsg.NewIncrementalAlterConfigsResponseResource()
		out.ResourceType, out.ResourceName = in.ResourceType, in.ResourceName
		err := errTwice(count[resource{in.ResourceType, in.ResourceName}])
		if err == nil {
			err = s.changeConfigs(ctx, in, req.ValidateOnly)
		}
		out.ErrorCode, out.ErrorMessage = codeOf(err, admin), messageOf(err)
		resp.Resources = append(resp.Resources, out)
	}
	return resp
}

func (s *service) changeConfigs(
	ctx context.Context, in *kmsg.IncrementalAlterConfigsRequestResource, validateOnly bool,
) error {
	switch in.ResourceType {
	case kmsg.ConfigResourceTypeTopic:
		return s.changeTopic(ctx, in, validateOnly)
	case kmsg.ConfigResourceTypeBroker:
		return s.changeBroker(ctx, in, validateOnly)
	case kmsg.ConfigResourceTypeGroupConfig:
		set, unset, err := changes(in.Configs, func(string) (string, api.ConfigType) { return "", api.ConfigInt })
		if err != nil {
			return err
		}
		return s.broker.AlterGroup(ctx,
			api.AlterGroupRequest{Group: in.ResourceName, Set: set, Unset: unset, ValidateOnly: validateOnly})
	}
	return errKind(in.ResourceType)
}

func (s *service) changeTopic(
	ctx context.Context, in *kmsg.IncrementalAlterConfigsRequestResource, validateOnly bool,
) error {
	settings, err := s.currentSettings(ctx, in.ResourceName)
	if err != nil {
		return err
	}
	now := func(key string) (string, api.ConfigType) {
		c, _ := settingNamed(settings, key)
		if c.IsDefault && c.Value == "*" { // Kafka's lists of throttled replicas are empty by default
			return "", c.Type
		}
		return c.Value, c.Type
	}
	set, unset, err := changes(in.Configs, now)
	if err != nil {
		return err
	}
	return s.alterTopic(ctx, in.ResourceName, settings, set, unset, validateOnly)
}

func (s *service) changeBroker(
	ctx context.Context, in *kmsg.IncrementalAlterConfigsRequestResource, validateOnly bool,
) error {
	id, err := brokerNamed(in.ResourceName)
	if err != nil {
		return err
	}
	// A list is added to as it is now. A request for this broker begins with this broker's own value, and any other
	// request with the value that is set for all brokers.
	list, _ := s.broker.BrokerSettings(ctx, s.opts.Self)
	now := func(key string) (string, api.ConfigType) {
		i := slices.IndexFunc(list, func(c api.BrokerSetting) bool { return c.Key == key })
		if i < 0 {
			return "", 0
		}
		for _, v := range list[i].Synonyms {
			if v.Source != api.SourceDynamicBroker || id == s.opts.Self {
				return v.Value, list[i].Type
			}
		}
		return "", list[i].Type
	}
	set, unset, err := changes(in.Configs, now)
	if err != nil {
		return err
	}
	return s.broker.AlterBroker(ctx,
		api.AlterBrokerRequest{Broker: id, Set: set, Unset: unset, ValidateOnly: validateOnly})
}

// changes splits a request into what it sets and what it unsets. now returns the present value of a setting, and its
// type.
func changes(
	configs []kmsg.IncrementalAlterConfigsRequestResourceConfig, now func(string) (string, api.ConfigType),
) (set map[string]string, unset []string, err error) {
	set = map[string]string{}
	seen := map[string]bool{}
	for _, c := range configs {
		if seen[c.Name] {
			return nil, nil, api.Errorf(api.CodeInvalidRequest, "%s appears more than once in the request", c.Name)
		}
		seen[c.Name] = true
		switch {
		case c.Op == kmsg.IncrementalAlterConfigOpDelete:
			unset = append(unset, c.Name)
			continue
		case c.Value == nil:
			return nil, nil, errNull(c.Name)
		}
		if set[c.Name], err = changed(c, now); err != nil {
			return nil, nil, err
		}
	}
	return set, unset, nil
}

// listMax bounds the items that are added to a list or taken from it. Each is compared with all others.
const listMax = 100

// changed returns the new value of a setting. Lists can be added to and taken from.
func changed(
	c kmsg.IncrementalAlterConfigsRequestResourceConfig, now func(string) (string, api.ConfigType),
) (string, error) {
	value := orEmpty(c.Value)
	switch c.Op {
	case kmsg.IncrementalAlterConfigOpSet:
		return value, nil
	case kmsg.IncrementalAlterConfigOpAppend, kmsg.IncrementalAlterConfigOpSubtract:
	default:
		return "", api.Errorf(api.CodeInvalidRequest, "operation %d on %s is unknown", c.Op, c.Name)
	}
	had, kind := now(c.Name)
	if kind != api.ConfigList {
		return "", api.Errorf(api.CodeInvalidConfig, "%s is not a list, so APPEND and SUBTRACT do not apply", c.Name)
	}
	if strings.Count(value, ",") >= listMax {
		return "", api.Errorf(api.CodeInvalidConfig, "%s: more than %d items", c.Name, listMax)
	}
	list := slices.DeleteFunc(listItems(had), func(x string) bool { return x == "" })
	for _, v := range listItems(value) {
		there := slices.Contains(list, v)
		switch {
		case c.Op == kmsg.IncrementalAlterConfigOpAppend && !there:
			list = append(list, v)
		case c.Op == kmsg.IncrementalAlterConfigOpSubtract:
			list = slices.DeleteFunc(list, func(x string) bool { return x == v })
		}
	}
	return strings.Join(list, ","), nil
}

// listItems returns the items of a list, without the blanks around them.
func listItems(list string) []string {
	items := strings.Split(list, ",")
	for i := range items {
		items[i] = strings.TrimSpace(items[i])
	}
	return items
}
