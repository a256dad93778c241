package kafkacheck

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// kafkaCluster is what kafka-check knows of a Kafka cluster.
type kafkaCluster struct {
	Brokers  int              `json:"brokers"`
	Topics   []kafkaTopic     `json:"-"`
	Groups   []kafkaGroup     `json:"-"`
	Features map[string]int16 `json:"features"`
	// Settings are those that the brokers' configuration gives, not the defaults.
	Settings map[string]string `json:"-"`
	// Counts of what has to be carried over by hand.
	Users, ACLs, Quotas, Tokens, Transactions int `json:"-"`
	// Unread is what the cluster did not tell, with the reason.
	Unread []string `json:"unread"`

	serves map[int16]bool // the APIs that there are
}

type kafkaTopic struct {
	Name                 string
	Partitions, Replicas int
	Settings             map[string]string // without Kafka's defaults
}

type kafkaGroup struct{ name, kind, state string }

// readKafka asks for all that kafka-check judges. What the caller may not see is left out and named in Unread. What the
// cluster has no API for, it does not have.
func readKafka(ctx context.Context, k *kgo.Client) (*kafkaCluster, error) {
	c := &kafkaCluster{
		Features: map[string]int16{},
		Settings: map[string]string{},
		Unread:   []string{},
		serves:   map[int16]bool{},
	}
	if err := c.readFeatures(ctx, k); err != nil {
		return nil, err
	}
	brokers, err := c.readTopics(ctx, k)
	if err != nil {
		return nil, err
	}
	for _, part := range []struct {
		what string
		api  kmsg.Key
		read func(context.Context, *kgo.Client) error
	}{
		{"settings of topics", kmsg.DescribeConfigs, c.readTopicSettings},
		{"settings of brokers", kmsg.DescribeConfigs, func(ctx context.Context, k *kgo.Client) error {
			return c.readBrokerSettings(ctx, k, brokers)
		}},
		{"groups", kmsg.ListGroups, c.readGroups},
		{"transactions", kmsg.ListTransactions, c.readTransactions},
		{"users", kmsg.DescribeUserSCRAMCredentials, c.readUsers},
		{"permissions", kmsg.DescribeACLs, c.readACLs},
		{"quotas", kmsg.DescribeClientQuotas, c.readQuotas},
		{"delegation tokens", kmsg.DescribeDelegationToken, c.readTokens},
	} {
		if !c.serves[part.api.Int16()] {
			continue
		}
		if err := part.read(ctx, k); err != nil {
			if ctx.Err() != nil {
				return nil, err
			}
			c.Unread = append(c.Unread, fmt.Sprintf("%s: %v", part.what, err))
		}
	}
	return c, nil
}

// readTopics leaves out internal topics, and returns the brokers' IDs.
func (c *kafkaCluster) readTopics(ctx context.Context, k *kgo.Client) (brokers []int32, err error) {
	req := kmsg.NewPtrMetadataRequest()
	resp, err := req.RequestWith(ctx, k)
	if err != nil {
		return nil, err
	}
	for _, b := range resp.Brokers {
		brokers = append(brokers, b.NodeID)
	}
	c.Brokers = len(brokers)
	for _, t := range resp.Topics {
		if t.IsInternal || t.Topic == nil || len(t.Partitions) == 0 {
			continue
		}
		topic := kafkaTopic{Name: *t.Topic, Partitions: len(t.Partitions), Settings: map[string]string{}}
		for _, p := range t.Partitions {
			topic.Replicas = max(topic.Replicas, len(p.Replicas))
		}
		c.Topics = append(c.Topics, topic)
	}
	slices.SortFunc(c.Topics, func(a, b kafkaTopic) int { return strings.Compare(a.Name, b.Name) })
	return brokers, nil
}

func (c *kafkaCluster) readFeatures(ctx context.Context, k *kgo.Client) error {
	resp, err := kmsg.NewPtrApiVersionsRequest().RequestWith(ctx, k)
	if err != nil {
		return err
	}
	for _, api := range resp.ApiKeys {
		c.serves[api.ApiKey] = true
	}
	for _, f := range resp.FinalizedFeatures {
		c.Features[f.Name] = f.MaxVersionLevel
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}

// settingsOf reads the settings of resources of one type that are no defaults, and hands each to set.
func settingsOf(
	ctx context.Context,
	k *kgo.Client,
	kind kmsg.ConfigResourceType,
	names []string,
	set func(resource, key, value string),
) error {
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, name := range names {
		r := kmsg.NewDescribeConfigsRequestResource()
		r.ResourceType, r.ResourceName = kind, name
		req.Resources = append(req.Resources, r)
	}
	if len(names) == 0 {
		return nil
	}
	resp, err := req.RequestWith(ctx, k)
	if err != nil {
		return err
	}
	for _, r := range resp.Resources {
		if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
			return fmt.Errorf("%s: %w", r.ResourceName, err)
		}
		for _, s := range r.Configs {
			if s.Source != kmsg.ConfigSourceDefaultConfig && s.Value != nil {
				set(r.ResourceName, s.Name, *s.Value)
			}
		}
	}
	return nil
}

func (c *kafkaCluster) readTopicSettings(ctx context.Context, k *kgo.Client) error {
	byName := map[string]kafkaTopic{}
	var names []string
	for _, t := range c.Topics {
		byName[t.Name], names = t, append(names, t.Name)
	}
	for some := range slices.Chunk(names, 500) {
		set := func(topic, key, value string) {
			if t, asked := byName[topic]; asked {
				t.Settings[key] = value
			}
		}
		if err := settingsOf(ctx, k, kmsg.ConfigResourceTypeTopic, some, set); err != nil {
			return err
		}
	}
	return nil
}

// readBrokerSettings asks one broker: they are to have the same configuration, but for their addresses.
func (c *kafkaCluster) readBrokerSettings(ctx context.Context, k *kgo.Client, brokers []int32) error {
	if len(brokers) == 0 {
		return nil
	}
	return settingsOf(
		ctx,
		k,
		kmsg.ConfigResourceTypeBroker,
		[]string{fmt.Sprint(slices.Min(brokers))},
		func(_, key, value string) { c.Settings[key] = value },
	)
}

// onEach sends a request to every broker, and hands over what each has answered.
func onEach[Resp kmsg.Response](ctx context.Context, k *kgo.Client, req kmsg.Request, add func(Resp) error) error {
	var errs []error
	for _, shard := range k.RequestSharded(ctx, req) {
		if shard.Err != nil {
			errs = append(errs, shard.Err)
			continue
		}
		errs = append(errs, add(shard.Resp.(Resp)))
	}
	return errors.Join(errs...)
}

func (c *kafkaCluster) readGroups(ctx context.Context, k *kgo.Client) error {
	return onEach(ctx, k, kmsg.NewPtrListGroupsRequest(), func(resp *kmsg.ListGroupsResponse) error {
		for _, g := range resp.Groups {
			c.Groups = append(c.Groups, kafkaGroup{name: g.Group, kind: g.GroupType, state: g.GroupState})
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	})
}

// readTransactions counts those that are open.
func (c *kafkaCluster) readTransactions(ctx context.Context, k *kgo.Client) error {
	req := kmsg.NewPtrListTransactionsRequest()
	req.StateFilters = []string{"Ongoing"}
	return onEach(ctx, k, req, func(resp *kmsg.ListTransactionsResponse) error {
		c.Transactions += len(resp.TransactionStates)
		return kerr.ErrorForCode(resp.ErrorCode)
	})
}

func (c *kafkaCluster) readUsers(ctx context.Context, k *kgo.Client) error {
	resp, err := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest().RequestWith(ctx, k)
	if err != nil {
		return err
	}
	c.Users = len(resp.Results)
	return kerr.ErrorForCode(resp.ErrorCode)
}

func (c *kafkaCluster) readACLs(ctx context.Context, k *kgo.Client) error {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType, req.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
	req.Operation, req.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	resp, err := req.RequestWith(ctx, k)
	if err != nil {
		return err
	}
	for _, r := range resp.Resources {
		c.ACLs += len(r.ACLs)
	}
	return unless(kerr.SecurityDisabled, resp.ErrorCode)
}

func (c *kafkaCluster) readQuotas(ctx context.Context, k *kgo.Client) error {
	resp, err := kmsg.NewPtrDescribeClientQuotasRequest().RequestWith(ctx, k)
	if err != nil {
		return err
	}
	c.Quotas = len(resp.Entries)
	return kerr.ErrorForCode(resp.ErrorCode)
}

func (c *kafkaCluster) readTokens(ctx context.Context, k *kgo.Client) error {
	resp, err := kmsg.NewPtrDescribeDelegationTokenRequest().RequestWith(ctx, k)
	if err != nil {
		return err
	}
	c.Tokens = len(resp.TokenDetails)
	if resp.ErrorCode == kerr.DelegationTokenRequestNotAllowed.Code { // without logins there are none
		return nil
	}
	return unless(kerr.DelegationTokenAuthDisabled, resp.ErrorCode)
}

// unless is the error of a code, but for one that says that there is nothing to be told.
func unless(nothing *kerr.Error, code int16) error {
	if code == nothing.Code {
		return nil
	}
	return kerr.ErrorForCode(code)
}
