package admin

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// GroupSettings implements api.Configs.
func (ad *Admin) GroupSettings(ctx context.Context, name string) ([]api.BrokerSetting, error) {
	if name == "" {
		return nil, api.Errorf(api.CodeInvalidRequest, "the group has no name")
	}
	ad.route.Sync(ctx)
	var out []api.BrokerSetting
	state := ad.node.Latest()
	for _, def := range state.SettingsOf(name) {
		values := state.GroupValues(name, ad.route.ID, def)
		s := api.BrokerSetting{ConfigValue: values[0], Type: def.Type, Documentation: def.Doc, Synonyms: values}
		s.Key = def.Key
		out = append(out, s)
	}
	return out, nil
}

// GroupsWithSettings implements api.Configs.
func (ad *Admin) GroupsWithSettings(ctx context.Context) ([]string, error) {
	ad.route.Sync(ctx)
	return ad.node.Latest().GroupNames(), nil
}

// AlterGroup implements api.Configs. If the group's settings change meanwhile, it begins anew.
func (ad *Admin) AlterGroup(ctx context.Context, req api.AlterGroupRequest) error {
	if req.Group == "" || len(tenancy.Local(req.Group)) > 512 {
		return api.Errorf(api.CodeInvalidRequest, "a group's name must have 1 to 512 bytes")
	}
	caller := ad.callerAsPushOwner(ctx)
	if cmd := ad.planCreation(req, caller); cmd != nil {
		return ad.route.Change(ctx, cmd)
	}
	return ad.route.ChangeWith(ctx, func(s *metadata.State) (metadata.Command, error) {
		cmd, err := ad.planGroupSettings(s, req, caller)
		if err != nil || !req.ValidateOnly {
			return cmd, err
		}
		_, _, err = metadata.Next(s, s.Version+1, cmd)
		return nil, err
	})
}

// planCreation saves a quorum read for a new group, if the command itself checks all that the request depends on.
// Otherwise it returns nil.
func (ad *Admin) planCreation(req api.AlterGroupRequest, caller *metadata.PushOwner) *metadata.AlterGroup {
	s := ad.node.Latest()
	if !req.New || req.ValidateOnly || req.If != nil || s.Level < feature.FanOut || len(s.Group(req.Group)) > 0 ||
		req.Set[metadata.DeadLetterTopic] != "" || req.Set[metadata.ShareDeadLetter] != "" {
		return nil
	}
	cmd, err := ad.planGroupSettings(s, req, caller)
	if err != nil {
		return nil
	}
	cmd.If = "" // an existing group must fail the command, not skip it
	return cmd
}

// planGroupSettings checks a request against the metadata, and makes its command.
func (ad *Admin) planGroupSettings(
	s *metadata.State, req api.AlterGroupRequest, caller *metadata.PushOwner,
) (*metadata.AlterGroup, error) {
	level, err := ad.route.Level(feature.Subscriptions, api.CodeControllerNotAvailable)
	if err != nil {
		return nil, err
	}
	if level < feature.ConsumerProtocol {
		return nil, api.Errorf(api.CodeInvalidRequest,
			"group %q: group settings are available once all brokers are upgraded",
			req.Group)
	}
	if req.Set, err = metadata.StoredSettings(req.Set, level); err != nil {
		return nil, err
	}
	for key := range req.Set {
		_, own := metadata.OwnSetting(key)
		lifetime := key == catalog.IdleTTL || key == catalog.RetentionExtension
		if own && level < feature.Subscriptions || lifetime && level < feature.SubscriptionLifetime {
			return nil, api.Errorf(api.CodePolicyViolation, "group %q: %s can be set when all brokers are upgraded",
				req.Group, key)
		}
	}
	old := s.Group(req.Group)
	if req.If != nil && !maps.Equal(req.If, old) || req.IfTopic != nil && *req.IfTopic != old[api.SubscriptionTopic] {
		return nil, api.Errorf(api.CodeControllerNotAvailable, "%q was changed concurrently: try again", req.Group)
	}
	for _, key := range []string{metadata.ShareDeadLetter, metadata.DeadLetterTopic} {
		if dead := req.Set[key]; dead != "" && dead != old[key] && s.Topic(dead) == nil {
			return nil, api.Errorf(api.CodeInvalidConfig, "%s=%s: there is no such topic: create it first", key, dead)
		}
	}
	from := s.SubscribedTopic(cmp.Or(req.Set[api.SubscriptionTopic], old[api.SubscriptionTopic]))
	if to := req.Set[metadata.DeadLetterTopic]; from != "" && to != "" && to != from { // its own topic counts as none
		if err := s.CheckDeadLetterCircle(from, to); err != nil {
			return nil, err
		}
	}
	cmd := &metadata.AlterGroup{Group: req.Group, New: req.New, Set: req.Set, Objects: catalog.Writes(req.Objects)}
	if level >= feature.PushOwner && setsPushOwner(&req, old) {
		cmd.PushOwner = caller
	}
	if level >= feature.AsChecked {
		cmd.If = s.GroupFingerprint(req.Group)
	}
	for _, key := range slices.Sorted(maps.Keys(old)) {
		if _, kept := req.Set[key]; slices.Contains(req.Unset, key) || req.Replace && !kept {
			cmd.Unset = append(cmd.Unset, key)
		}
	}
	return cmd, nil
}
