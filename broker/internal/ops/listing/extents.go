package listing

import (
	"context"
	"math"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/proto/record"
)

// MeasuredMax bounds the topics of one MeasureRequest.
const MeasuredMax = 10_000

// Forever is the retention of a topic whose records do not expire.
const Forever = math.MaxInt64

// Measurer is the broker's side of Extents.
type Measurer interface {
	// MeasureTopics returns an extent for each topic of the request. It makes one call to each leader, however many
	// topics there are.
	MeasureTopics(context.Context, MeasureRequest) ([]Extent, error)
}

// MeasureRequest names up to MeasuredMax topics.
type MeasureRequest struct{ Topics []string }

// Extent is how much a topic holds, and for how long. A figure is negative if a leader does not answer, if the topic
// does not exist, or if the caller may not see the figure.
type Extent struct {
	ID [16]byte
	// Records is an upper bound, because it counts offsets.
	Records, Bytes, RetentionMs int64
	// Starts has the partitions that are not empty.
	Starts []Start
}

// UnknownExtent is the extent of a topic about which nothing is known.
func UnknownExtent() Extent { return Extent{Records: -1, Bytes: -1, RetentionMs: -1} }

// Start is the oldest offset of a partition.
type Start struct {
	Partition int32
	Offset    record.Offset
}

// OpMeasureTopics shows what ops.DescribeTopic shows to the same caller.
var OpMeasureTopics = ops.Declare(Measurer.MeasureTopics, &ops.Op{Name: "MeasureTopics",
	Resource: api.ResourceTopic, Permission: api.OpDescribe, Authorize: blankHiddenTopics, Hide: hideRetention,
	Tenant: ops.InArg, CountAs: "ListTopics"})

// Extents measures up to MeasuredMax topics for b's caller.
func Extents(ctx context.Context, b api.Broker, topics []string) ([]Extent, error) {
	return ops.Invoke(ctx, b, OpMeasureTopics, Measurer.MeasureTopics, MeasureRequest{topics})
}

// Target is empty, because blankHiddenTopics checks each topic.
func (*MeasureRequest) Target() string { return "" }

// Translate implements tenancy.Translatable.
func (r *MeasureRequest) Translate(t *tenancy.Translator) {
	tenancy.TranslateEach(t, &r.Topics, t.Name)
}

// blankHiddenTopics keeps the place of each topic, so that the results stay in the order of the request.
func blankHiddenTopics(g ops.Guard) error {
	req := g.Arg.(*MeasureRequest)
	req.Topics = slices.Clone(req.Topics)
	for i, topic := range req.Topics {
		if !g.May(api.OpDescribe, api.ResourceTopic, topic) {
			req.Topics[i] = ""
		}
	}
	return nil
}

func hideRetention(g ops.Guard) {
	topics, extents := g.Arg.(*MeasureRequest).Topics, *g.Result.(*[]Extent)
	for i := range extents {
		if !g.May(api.OpDescribeConfigs, api.ResourceTopic, topics[i]) {
			extents[i].RetentionMs = -1
		}
	}
}
