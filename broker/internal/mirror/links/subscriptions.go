package links

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// groupConfigSource is Kafka's DYNAMIC_GROUP_CONFIG, which kmsg does not name.
const groupConfigSource kmsg.ConfigSource = 8

// subscriptionsOf returns PeerReply.Subscriptions.
func subscriptionsOf(s *metadata.State, topics []*metadata.Topic, views survey) map[string]*mirror.PushOwner {
	out, asked, readers := map[string]*mirror.PushOwner{}, map[string]bool{}, views.subscribers()
	for _, t := range topics {
		asked[api.TopicAndID(t.Name, t.ID)] = true
	}
	for name, set := range s.AllGroups() {
		if id := set[api.SubscriptionTopic]; asked[id] || id == "" && readers[name] {
			out[name] = nil
			if owner, ok := s.PushOwner(name); ok {
				out[name] = new(mirror.PushOwner(owner))
			}
		}
	}
	return out
}

// configuredGroups returns PeerReply.Configured, for the tenants of some topics.
func configuredGroups(s *metadata.State, topics []*metadata.Topic, listed map[string]*mirror.PushOwner) (out []string) {
	tenants := map[tenancy.Key]bool{}
	for _, t := range topics {
		tenants[tenancy.Of(t.Name)] = true
	}
	for name, set := range s.AllGroups() {
		if _, ok := listed[name]; !ok && set[api.SubscriptionTopic] == "" && tenants[tenancy.Of(name)] {
			out = append(out, name)
		}
	}
	return out
}

// addConsumerGroups adds the groups with settings to the subscriptions of a reply, if they have offsets in the mirrored
// topics or have had their settings copied before.
func (r *round) addConsumerGroups(peer mirror.PeerReply, withOffsets []string) {
	wanted := slices.Sorted(slices.Values(slices.Concat(withOffsets, r.copied().Groups)))
	for _, name := range peer.Configured {
		if _, found := slices.BinarySearch(wanted, name); found && peer.Subscriptions != nil {
			peer.Subscriptions[name] = nil
		}
	}
}

func (s survey) subscribers() map[string]bool {
	out := map[string]bool{}
	for _, v := range s {
		for name := range v.Queues {
			out[name] = true
		}
	}
	return out
}

// subscriptionCopy is the part of a round that copies group settings.
type subscriptionCopy struct {
	*round
	peer mirror.PeerReply
	// localID translates the source's values of api.SubscriptionTopic, and mirrored is the set of the results.
	localID  map[string]string
	mirrored map[string]bool
	// localReaders returns the subscribers of this cluster's writable topics.
	localReaders func() map[string]bool
}

// copySubscriptions copies the settings of the topics' subscriptions and share groups from a Flotilla source.
func (r *round) copySubscriptions(
	ctx context.Context, topics []*metadata.Topic, peer mirror.PeerReply, matches func(string) bool,
) error {
	if peer.Subscriptions == nil {
		return nil
	}
	c := subscriptionCopy{round: r, peer: peer, localID: map[string]string{}, mirrored: map[string]bool{}}
	for _, t := range topics {
		id := api.TopicAndID(t.Name, t.ID)
		c.localID[api.TopicAndID(t.Name, t.Mirror.SourceID)], c.mirrored[id] = id, true
	}
	c.localReaders = sync.OnceValue(func() map[string]bool {
		all := r.state().SortedTopics()
		return r.survey(ctx, slices.DeleteFunc(all, (*metadata.Topic).ReadOnly)).subscribers()
	})
	var failed error
	for _, name := range r.copied().Groups {
		if _, exists := peer.Subscriptions[name]; !exists && peer.Pending == "" && matches(name) {
			failed = cmp.Or(failed, r.tolerate(c.remove(ctx, name), "the deletion of subscription", name))
		}
	}
	names := slices.DeleteFunc(sortedKeys(peer.Subscriptions), func(name string) bool { return !matches(name) })
	for chunk := range slices.Chunk(names, perRequest) {
		failed = cmp.Or(failed, c.copyAll(ctx, chunk))
	}
	return failed
}

// copyAll reads the settings with DescribeConfigs, so that the source's ACLs protect push endpoints.
func (c subscriptionCopy) copyAll(ctx context.Context, names []string) error {
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, name := range names {
		req.Resources = append(req.Resources,
			kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: name})
	}
	resp, err := req.RequestWith(ctx, c.src)
	if err != nil {
		return fmt.Errorf("reading the source's subscription settings: %w", err)
	}
	return c.inParallel(len(resp.Resources), func(i int) error {
		res, want := resp.Resources[i], map[string]string{}
		for _, setting := range res.Configs {
			if setting.Source == groupConfigSource {
				want[setting.Name] = orEmpty(setting.Value)
			}
		}
		if id := want[api.SubscriptionTopic]; id != "" {
			if want[api.SubscriptionTopic] = c.localID[id]; c.localID[id] == "" {
				return nil // its topic is not copied, and has a warning of its own
			}
		}
		err := kerr.ErrorForCode(res.ErrorCode)
		if err == nil && len(want) > 0 && slices.Contains(names, res.ResourceName) {
			err = c.copyOne(ctx, res.ResourceName, want)
		}
		return c.tolerateLoss(err, "the configuration of subscription", res.ResourceName)
	})
}

// copyOne takes over an existing group only if it has the same topic or the same settings, as after a switchover.
func (c subscriptionCopy) copyOne(ctx context.Context, name string, want map[string]string) error {
	s := c.state()
	ownerNow, _ := s.PushOwner(name)
	have, owner := s.Group(name), c.pushOwner(s, name, want)
	delete(want, catalog.LastActive) // each cluster records its own
	if active, ok := have[catalog.LastActive]; ok {
		want[catalog.LastActive] = active
	}
	_, copied := slices.BinarySearch(c.copied().Groups, name)
	switch id, same := have[api.SubscriptionTopic], maps.Equal(have, want); {
	case same && copied && (owner == nil || *owner == ownerNow):
		return nil
	case same, id != "" && id == want[api.SubscriptionTopic]:
	case len(have) > 0 && !copied, s.SubscribedTopic(id) != "" && !c.mirrored[id]:
		return refused("a group of that name already exists in this cluster")
	case want[api.SubscriptionTopic] == "" && c.localReaders()[name]: // a filter would drop messages there too
		return refused("a group of that name reads a topic of this cluster")
	}
	check := api.AlterGroupRequest{Group: name, Set: want, Replace: true, ValidateOnly: true}
	if err := c.cfg.AlterGroup(ctx, check); err != nil {
		return err
	}
	return c.write(ctx, s, metadata.AlterGroup{Group: name, Set: want, Unset: sortedKeys(have), PushOwner: owner})
}

// pushOwner returns whose permissions in this cluster a push needs. A new endpoint always gets an owner, because ACLs
// do not apply to one without.
func (c subscriptionCopy) pushOwner(s *metadata.State, name string, want map[string]string) *metadata.PushOwner {
	switch endpoint, theirs := catalog.Endpoint(want), c.peer.Subscriptions[name]; {
	case endpoint == "", theirs == nil && endpoint == catalog.Endpoint(s.Group(name)):
		return nil
	case theirs == nil || theirs.Deleted:
		return &metadata.PushOwner{User: api.Anonymous.Name}
	default:
		owner := metadata.PushOwner(*theirs)
		owner.Deleted = owner.Registered && s.Users[owner.User] == nil
		return &owner
	}
}

// remove deletes settings that the source no longer has, unless they may have gone with a topic whose mirror is kept.
// A Pub/Sub subscription is marked first and loses its settings last, so that the next round can finish after a crash.
func (c subscriptionCopy) remove(ctx context.Context, name string) error {
	s := c.state()
	switch id := s.Group(name)[api.SubscriptionTopic]; {
	case c.mirrored[id]:
		mark := map[string]string{api.SubscriptionDetached: api.SubscriptionDeleting}
		if err := c.write(ctx, s, metadata.AlterGroup{Group: name, Set: mark}); err != nil {
			return err
		}
		ref := api.QueueRef{Queue: s.SubscribedTopic(id), Subscription: name}
		s = c.state()
		// A subscription that is a queue loses its settings when it is dropped.
		if err := c.cfg.Queues.DropSubscription(ctx, ref); err != nil || s.Group(name)[api.SubscriptionQueue] != "" {
			return err
		}
	case id != "", len(c.mirrored) < len(s.MirrorTopics(c.link.Name)), c.localReaders()[name]:
		return nil
	}
	return c.write(ctx, s, metadata.AlterGroup{Group: name, Unset: sortedKeys(s.Group(name))})
}

// write applies a command if the group is still as it is in s.
func (c subscriptionCopy) write(ctx context.Context, s *metadata.State, cmd metadata.AlterGroup) error {
	cmd.If = s.GroupFingerprint(cmd.Group)
	return c.route.ChangeWith(ctx, func(now *metadata.State) (metadata.Command, error) {
		if now.GroupFingerprint(cmd.Group) != cmd.If {
			return nil, api.Errorf(api.CodeControllerNotAvailable, "it was changed concurrently")
		}
		return &metadata.MirrorCopy{Link: c.link.Name, Revision: c.link.Revision, Group: &cmd}, nil
	})
}

// namesThatFit returns the first names, as many as fill half of a request to the source.
func namesThatFit(names []string) []string {
	size := 0
	for i, name := range names {
		encoded, _ := json.Marshal(name) // a string always encodes
		size += len(encoded) + len(",")
		if size > mirror.MaxPeerRequestBytes/2 {
			return names[:i]
		}
	}
	return names
}

// adoptGroups marks, at the old source of a switchover, the groups that the new source has copied as copies of the
// reverse link. A round marks only the groups that its source still has, so it would keep one that was deleted there
// before the first round.
func (e *Engine) adoptGroups(ctx context.Context, link *metadata.Mirror, names []string) error {
	r := &round{Engine: e, link: link}
	return r.inParallel(len(names), func(i int) error {
		_, copied := slices.BinarySearch(link.Copied.Groups, names[i])
		if copied || len(e.state().Group(names[i])) == 0 {
			return nil
		}
		mark := &metadata.MirrorCopy{Link: link.Name, Revision: link.Revision, Group: &metadata.AlterGroup{Group: names[i]}}
		return r.tolerate(e.route.Change(ctx, mark), "subscription", names[i]) // a refusal must not stop the switchover
	})
}
