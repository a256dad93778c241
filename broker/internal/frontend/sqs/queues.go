package sqs

import (
	"context"
	"encoding/base64"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// listMax is the most queues that are listed at once.
const listMax = 1000

var validName = regexp.MustCompile(`^[a-zA-Z0-9_-]{1,80}$`)

type queueRequest struct{ QueueUrl string }

type queueResult struct{ QueueUrl string }

type createQueueRequest struct {
	QueueName  string
	Attributes attributes `query:"Attribute"`
	Tags       tags       `json:"tags" query:"Tag"`
}

// topicBytes is max.message.bytes of a queue's topic: the largest message, and what headers take besides.
const topicBytes = messageBytesMax + 64<<10

func (c *call) createQueue(ctx context.Context, req *createQueueRequest) (*queueResult, error) {
	if req.QueueName == "" {
		return nil, missing("QueueName")
	}
	lowerFlags(req.Attributes)
	fifo, err := checkName(req.QueueName, req.Attributes)
	if err != nil {
		return nil, err
	}
	set, _, err := c.toSettings(req.QueueName, req.Attributes, fifo)
	if err != nil {
		return nil, err
	}
	res := &queueResult{c.url(req.QueueName)}
	if old, err := c.DescribeQueue(ctx, req.QueueName); err == nil {
		return res, c.sameAttributes(&old, req.Attributes)
	}
	if err := c.checkDeadLetters(ctx, &api.QueueDescription{Name: req.QueueName, Order: fifo}, set); err != nil {
		return nil, err
	}
	now := strconv.FormatInt(c.now.Unix(), 10)
	all := map[string]string{
		"queue": "true", "max.message.bytes": strconv.Itoa(topicBytes), api.SQSPrefix + createdAt: now,
		api.SQSPrefix + modifiedAt:       now,
		numbers[retentionPeriod].setting: strconv.Itoa(numbers[retentionPeriod].standard * numbers[retentionPeriod].unit),
	}
	maps.Copy(all, set)
	for key, value := range req.Tags {
		all[api.TagPrefix+key] = value
	}
	topic := api.CreateTopicRequest{Name: req.QueueName, Settings: all, AllowCollision: true}
	if fifo {
		topic.Partitions = withFIFO(all)
	}
	_, err = c.CreateTopic(ctx, topic)
	if api.CodeOf(err) == api.CodeTopicAlreadyExists {
		old, err := c.describe(ctx, req.QueueName)
		if err != nil {
			return nil, queueNameExists.errorf("There is a topic of that name: %v", err)
		}
		return res, c.sameAttributes(&old, req.Attributes)
	}
	if err != nil {
		return nil, err
	}
	return res, nil
}

// sameAttributes lets a queue be created again as long as it has the attributes that are asked for.
func (c *call) sameAttributes(old *api.QueueDescription, given attributes) error {
	has := c.describeAttributes(old)
	for _, name := range slices.Sorted(maps.Keys(given)) {
		if !sameAttribute(name, has[name], given[name]) {
			return queueNameExists.errorf("A queue already exists with the same name and a different value for attribute %s",
				name)
		}
	}
	return nil
}

func sameAttribute(name, has, given string) bool {
	if name == queuePolicy {
		p, err := parsePolicy(given)
		return err == nil && p.text() == has
	}
	if name == redriveAllowPolicy {
		p, err := parseAllowPolicy(given)
		return err == nil && p.text() == has
	}
	if name != redrivePolicy || has == "" || given == "" {
		return has == given
	}
	x, y := map[string]string{}, map[string]string{}
	return redriveSettings(has, x) == nil && redriveSettings(given, y) == nil && maps.Equal(x, y)
}

func (c *call) deleteQueue(ctx context.Context, req *queueRequest) (empty, error) {
	q, err := c.queue(ctx, req.QueueUrl)
	if err != nil {
		return empty{}, err
	}
	if q.Topic != "" {
		return empty{}, c.DropSubscription(ctx, q.Ref())
	}
	return empty{}, c.DeleteTopic(ctx, api.DeleteTopicRequest{Name: q.Name})
}

type getQueueURLRequest struct{ QueueName string }

func (c *call) getQueueURL(ctx context.Context, req *getQueueURLRequest) (*queueResult, error) {
	if req.QueueName == "" {
		return nil, missing("QueueName")
	}
	q, err := orPlainTopic(c.describe(ctx, req.QueueName))
	if err != nil {
		return nil, err
	}
	return &queueResult{c.url(q.Name)}, nil
}

// page is the part of a list that is asked for.
type page struct {
	MaxResults *int
	NextToken  string
}

type listQueuesRequest struct {
	QueueNamePrefix string
	page
}

type listQueuesResult struct {
	QueueUrls []string `json:",omitempty" xml:"QueueUrl"`
	NextToken string   `json:",omitempty" xml:",omitempty"`
}

func (c *call) listQueues(ctx context.Context, req *listQueuesRequest) (*listQueuesResult, error) {
	urls, next, err := c.list(ctx, req.page,
		func(q *api.QueueDescription) bool { return strings.HasPrefix(q.Name, req.QueueNamePrefix) })
	return &listQueuesResult{urls, next}, err
}

type listSourcesRequest struct {
	QueueUrl string
	page
}

type listSourcesResult struct {
	QueueUrls []string `json:"queueUrls" xml:"QueueUrl"`
	NextToken string   `json:",omitempty" xml:",omitempty"`
}

func (c *call) listDeadLetterSourceQueues(ctx context.Context, req *listSourcesRequest) (*listSourcesResult, error) {
	target, err := c.queue(ctx, req.QueueUrl)
	if err != nil {
		return nil, err
	}
	urls, next, err := c.list(ctx, req.page,
		func(q *api.QueueDescription) bool { return redriveTarget(q) == target.Name })
	return &listSourcesResult{append([]string{}, urls...), next}, err
}

// list returns the URLs of queues by name. The token names the last one, so that the next page begins behind it, also
// if queues have come and gone.
func (c *call) list(
	ctx context.Context, p page, want func(*api.QueueDescription) bool,
) (urls []string, next string, err error) {
	most := listMax
	if p.MaxResults != nil {
		if most = *p.MaxResults; most < 1 || most > listMax {
			return nil, "", invalidValue(most, "MaxResults", "Must be between 1 and 1000, if provided.")
		}
	}
	after, err := base64.RawURLEncoding.DecodeString(p.NextToken)
	if err != nil {
		return nil, "", invalidValue(p.NextToken, "NextToken", "It was not returned by a previous request.")
	}
	all, err := c.ListQueues(ctx)
	last := ""
	for i := range all {
		if q := &all[i]; q.Name > string(after) && want(q) {
			if len(urls) == most {
				return urls, base64.RawURLEncoding.EncodeToString([]byte(last)), err
			}
			urls, last = append(urls, c.url(q.Name)), q.Name
		}
	}
	return urls, "", err
}

type getAttributesRequest struct {
	QueueUrl       string
	AttributeNames []string `query:"AttributeName"`
}

type attributesResult struct {
	Attributes attributes `json:",omitempty" xml:"Attribute"`
}

func (c *call) getQueueAttributes(ctx context.Context, req *getAttributesRequest) (*attributesResult, error) {
	q, err := c.queue(ctx, req.QueueUrl)
	if err != nil {
		return nil, err
	}
	all := slices.Contains(req.AttributeNames, "All")
	has, counts := c.describeAttributes(&q), []string{visibleCount, lockedCount, delayedCount}
	if all || slices.ContainsFunc(req.AttributeNames, func(name string) bool { return slices.Contains(counts, name) }) {
		n, err := c.CountMessages(ctx, q.Ref())
		if err != nil {
			return nil, err
		}
		has[visibleCount], has[lockedCount], has[delayedCount] = count(n.Ready), count(n.Locked+n.Waiting+n.Dead),
			count(n.Later)
	}
	if all {
		return &attributesResult{has}, nil
	}
	out := attributes{}
	for _, name := range req.AttributeNames {
		value, ok := has[name]
		if ok {
			out[name] = value
		} else if !isAttribute(name) {
			return nil, invalidAttributeName.errorf("Unknown Attribute %s.", name)
		}
	}
	return &attributesResult{out}, nil
}

func count(n int64) string { return strconv.FormatInt(n, 10) }

type setAttributesRequest struct {
	QueueUrl   string
	Attributes attributes `query:"Attribute"`
}

func (c *call) setQueueAttributes(ctx context.Context, req *setAttributesRequest) (empty, error) {
	q, err := c.queue(ctx, req.QueueUrl)
	if err != nil {
		return empty{}, err
	}
	lowerFlags(req.Attributes)
	if q.Topic != "" {
		return empty{}, c.setSubscriptionAttributes(ctx, &q, req.Attributes)
	}
	set, unset, err := c.toSettings(q.Name, req.Attributes, q.Order)
	if err != nil {
		return empty{}, err
	}
	if err := c.checkDeadLetters(ctx, &q, set); err != nil {
		return empty{}, err
	}
	if size, err := strconv.Atoi(req.Attributes[maxMessageSize]); err == nil && !topicHolds(&q, size) {
		set["max.message.bytes"] = strconv.Itoa(size + recordOverhead)
	}
	// Many programs set the same attributes at each start. That must not have a queue begin to drop its backlog.
	if q.Notes[api.SQSDropAfter] == "" && set[api.SQSDropAfter] == c.describeAttributes(&q)[retentionPeriod] {
		delete(set, api.SQSDropAfter)
	}
	set[api.SQSPrefix+modifiedAt] = strconv.FormatInt(c.now.Unix(), 10)
	return empty{}, c.alter(ctx, req.QueueUrl, set, unset)
}

func (c *call) alter(ctx context.Context, url string, set map[string]string, unset []string) error {
	q, err := c.queue(ctx, url)
	if err != nil {
		return err
	}
	if q.Topic != "" {
		return c.AlterGroup(ctx, api.AlterGroupRequest{Group: q.Name, Set: set, Unset: unset})
	}
	_, err = c.AlterTopic(ctx, api.AlterTopicRequest{Name: q.Name, Set: set, Unset: unset})
	return err
}

func (c *call) purgeQueue(ctx context.Context, req *queueRequest) (empty, error) {
	q, err := c.queue(ctx, req.QueueUrl)
	if err != nil {
		return empty{}, err
	}
	id := ""
	if c.Metadata([]string{}).Level >= feature.PurgeID {
		id = c.invocation
	}
	return empty{}, ops.Purge(ctx, c.queues, q.Ref(), id)
}

type tagQueueRequest struct {
	QueueUrl string
	Tags     tags `query:"Tag"`
}

func (c *call) tagQueue(ctx context.Context, req *tagQueueRequest) (empty, error) {
	set := map[string]string{}
	for key, value := range req.Tags {
		set[api.TagPrefix+key] = value
	}
	return empty{}, c.alter(ctx, req.QueueUrl, set, nil)
}

type untagQueueRequest struct {
	QueueUrl string
	TagKeys  []string `query:"TagKey"`
}

func (c *call) untagQueue(ctx context.Context, req *untagQueueRequest) (empty, error) {
	var unset []string
	for _, key := range req.TagKeys {
		unset = append(unset, api.TagPrefix+key)
	}
	return empty{}, c.alter(ctx, req.QueueUrl, nil, unset)
}

type tagsResult struct {
	Tags tags `json:",omitempty" xml:"Tag"`
}

func (c *call) listQueueTags(ctx context.Context, req *queueRequest) (*tagsResult, error) {
	q, err := c.queue(ctx, req.QueueUrl)
	out := tags{}
	for key, value := range q.Notes {
		if tag, ok := strings.CutPrefix(key, api.TagPrefix); ok {
			out[tag] = value
		}
	}
	return &tagsResult{out}, err
}
