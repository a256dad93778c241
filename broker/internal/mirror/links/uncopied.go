package links

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/mirror/items"
	"github.com/flotilla-log/flotilla/broker/internal/module"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// namedMax bounds the items of one list that a refusal names.
const namedMax = 10

// uncopied returns PeerReply.Uncopied at the source.
func (e *Engine) uncopied(ctx context.Context, req mirror.SwitchRequest) ([]string, error) {
	if !req.ListUncopied {
		return nil, nil
	}
	var topics []*metadata.Topic
	for _, p := range req.Topics {
		if t := e.state().Topic(p.Name); t != nil {
			topics = append(topics, t)
		}
	}
	ofModules, err := e.cfg.Modules.Unmirrored(ctx, topics, e.sharedCopiers(req.Copiers))
	if err != nil {
		return nil, fmt.Errorf("looking for state that mirrors do not copy: %w", err)
	}
	lists := [][]string{otherIncarnations(req.Incarnations, topics)}
	for _, items := range ofModules {
		lists = append(lists, descriptions(items))
	}
	if !slices.Contains(e.sharedCopiers(req.Copiers), items.TopicsName) {
		lists = append(lists, catalogObjects(e.state().Catalog, topics))
	}
	all := []string{}
	for _, items := range lists {
		items = slices.Compact(slices.Sorted(slices.Values(items)))
		if more := len(items) - namedMax; more > 0 {
			items = append(items[:namedMax], fmt.Sprintf("%d more like these", more))
		}
		all = append(all, items...)
	}
	return all, nil
}

func descriptions(items []module.Item) (out []string) {
	for _, item := range items {
		out = append(out, item.Description)
	}
	return out
}

// otherIncarnations finds the topics whose mirrors were created without their incarnation, as at feature level 9.
func otherIncarnations(target map[string]int64, topics []*metadata.Topic) (items []string) {
	for _, t := range topics {
		if target[t.Name] != t.Incarnation {
			items = append(items, fmt.Sprintf("the Pulsar message IDs and Kinesis sequence numbers of topic %q", t.Name))
		}
	}
	return items
}

// catalogObjects covers every kind in the catalog, such as the attributes of SQS queues and the policies of Pulsar.
func catalogObjects(objects catalog.Catalog, topics []*metadata.Topic) (items []string) {
	for _, t := range topics {
		for _, o := range objects.Of(catalog.Topic(t.Name)) {
			if string(o.Value) != "{}" {
				items = append(items, fmt.Sprintf("the %s attributes of topic %q", o.Kind, t.Name))
			}
		}
	}
	return items
}

// checkUncopied refuses a switchover that would leave state behind, unless the operator has allowed that.
func (p *promotion) checkUncopied(reply mirror.PeerReply) error {
	switch {
	case p.req.AllowStateLoss:
		return nil
	case reply.Uncopied == nil:
		return refused("the source's release cannot list the state that mirrors do not copy: upgrade the source, " +
			"or pass --allow-state-loss")
	case len(reply.Uncopied) > 0:
		return refuseLoss(reply.Uncopied)
	}
	return nil
}

func refuseLoss(items []string) error {
	return refused("the switchover would drop state that the mirror does not copy. Delete it at the source, "+
		"or pass --allow-state-loss: %s", strings.Join(kindsFirst(items), "; "))
}

// kindsFirst moves the first item of each kind to the front, because listeners cut the text of a long error. An item's
// kind is its text up to the first name or count.
func kindsFirst(items []string) []string {
	var firsts, others []string
	seen := map[string]bool{}
	for _, item := range items {
		end := strings.IndexAny(item, `"(`)
		if end < 0 || seen[item[:end]] {
			others = append(others, item)
			continue
		}
		seen[item[:end]] = true
		firsts = append(firsts, item)
	}
	return append(firsts, others...)
}
