package kafka

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

var (
	resourceTypes = map[string]kmsg.ConfigResourceType{
		"topic": kmsg.ConfigResourceTypeTopic, "group": kmsg.ConfigResourceTypeGroupConfig,
	}
	operations = map[string]kmsg.IncrementalAlterConfigOp{"delete": 1, "append": 2, "subtract": 3, "unknown": 9}
)

// stepSettings returns the options that have a dot in their names, and the one setting that has none.
func (s *session) stepSettings() [][2]string {
	return slices.DeleteFunc(s.step.Options(), func(o [2]string) bool {
		return !strings.Contains(o[0], ".") && !strings.HasSuffix(o[0], "preallocate")
	})
}

// resource returns what the first two arguments name.
func (s *session) resource() (kmsg.ConfigResourceType, string) {
	return resourceTypes[s.step.Arg(0)], s.name(s.step.Arg(1))
}

// configs topic|group NAME [SETTING...]. Without settings, the answer has those that are set for the resource.
func (s *session) describeConfigs() []string {
	req := kmsg.NewPtrDescribeConfigsRequest()
	kind, name := s.resource()
	req.Resources = []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name}}
	if keys := s.argsFrom(2); len(keys) > 0 {
		req.Resources[0].ConfigNames = keys
		return s.request(s.anyBroker, req)
	}
	s.prepare(req)
	return s.overrides(s.asUser(""), req)
}

func (s *session) overrides(client string, req *kmsg.DescribeConfigsRequest) []string {
	req.SetVersion(max(req.Version, 1))
	resp, err := s.send(client, s.anyBroker, req)
	if err != nil {
		return []string{err.Error()}
	}
	if len(errorCodes(resp)) > 0 {
		return s.render(resp)
	}
	const groupSource = 8
	var lines []string
	for _, c := range first(resp.(*kmsg.DescribeConfigsResponse).Resources).Configs {
		if c.Value != nil && (c.Source == kmsg.ConfigSourceDynamicTopicConfig || c.Source == groupSource) {
			lines = append(lines, c.Name+"="+short(strings.ReplaceAll(*c.Value, s.prefix, "")))
		}
	}
	return slices.Sorted(slices.Values(lines))
}

// alter topic|group NAME [OPERATION:]SETTING=VALUE...
func (s *session) alterConfigs() []string {
	var r kmsg.IncrementalAlterConfigsRequestResource
	r.ResourceType, r.ResourceName = s.resource()
	for _, setting := range s.stepSettings() {
		value := strings.ReplaceAll(setting[1], namespaceMark, s.prefix)
		c := kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: setting[0], Value: nullable(value)}
		if operation, name, ok := strings.Cut(c.Name, ":"); ok {
			c.Op, c.Name = operations[operation], name
		}
		r.Configs = append(r.Configs, c)
	}
	return s.change(&kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{r}})
}

// replace topic|group NAME SETTING=VALUE...
func (s *session) replaceConfigs() []string {
	var r kmsg.AlterConfigsRequestResource
	r.ResourceType, r.ResourceName = s.resource()
	for _, setting := range s.stepSettings() {
		r.Configs = append(r.Configs, kmsg.AlterConfigsRequestResourceConfig{Name: setting[0], Value: nullable(setting[1])})
	}
	return s.change(&kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{r}})
}

// change sends a request that changes settings. The answer is its error, or the settings that the resource then has.
func (s *session) change(req kmsg.Request) []string {
	resp, failure := call[kmsg.Response](s, "", s.anyBroker, req)
	if failure != nil || len(errorCodes(resp)) > 0 {
		return s.answer(resp, failure)
	}
	kind, name := s.resource()
	if kind == resourceTypes["group"] {
		s.settings[name] = true
	}
	s.barrier()
	return s.overrides("", &kmsg.DescribeConfigsRequest{
		Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name}},
	})
}

// barrier waits until all brokers have applied the metadata changes so far: it changes a setting, and waits until each
// broker shows the new value. Kafka shows a batch of changes before it has acted on them, so there it takes two rounds.
func (s *session) barrier() {
	s.retargets = len(s.members) > 0
	s.barrierRound()
	if s.server.Real {
		s.barrierRound()
	}
}

func (s *session) barrierRound() {
	const key, lowest = "consumer.session.timeout.ms", 45000
	s.barriers++
	kind, group, value := resourceTypes["group"], s.name("barrier"), strconv.Itoa(lowest+s.barriers)
	s.settings[group] = true
	ask[kmsg.Response](s, s.anyBroker, &kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{{
		ResourceType: kind, ResourceName: group,
		Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: key, Value: &value}},
	}}})
	req := &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{
		ResourceType: kind, ResourceName: group, ConfigNames: []string{key},
	}}}
	for _, addr := range s.brokers {
		s.await(func() bool {
			shown := first(first(ask[*kmsg.DescribeConfigsResponse](s, at(addr), req).Resources).Configs).Value
			return shown != nil && *shown == value
		})
	}
}

// await polls until done returns true, or the time for retries is over.
func (s *session) await(done func() bool) {
	for began := time.Now(); !done(); {
		if !s.pause(began) {
			return
		}
	}
}
