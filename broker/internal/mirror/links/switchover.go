package links

import (
	"cmp"
	"context"
	"fmt"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mirror"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// switchOver continues from the stored state. At most one cluster is writable after any step:
//
//	target     source
//	draining   writable, then demoted   may be repeated or canceled
//	reversing  demoted, then active     may only be repeated
//	promoted   active
func (p *promotion) switchOver(ctx context.Context) error {
	if err := inState(p.link, mirror.Active, mirror.Draining, mirror.Reversing); err != nil {
		return err
	}
	// Only a Flotilla source is sent credentials.
	if err := p.ask(ctx, mirror.PeerRequest{}); err != nil {
		return err
	}
	if p.link.State == mirror.Active {
		if err := p.begin(ctx); err != nil {
			return err
		}
	}
	if p.link.State == mirror.Draining {
		if err := p.drain(ctx, p.demoteSource); err != nil {
			return err
		}
		if err := p.moveTo(ctx, mirror.Reversing, p.link.Attempt); err != nil {
			return err
		}
	}
	if err := p.awaitRoles(ctx, p.link.Name); err != nil {
		return err
	}
	if err := p.ask(ctx, p.step(mirror.StepReverse)); err != nil {
		return err
	}
	return p.moveTo(ctx, mirror.Promoted, p.link.Attempt)
}

// begin checks what it can while the source is still writable.
func (p *promotion) begin(ctx context.Context) error {
	if err := p.prepare(ctx); err != nil {
		return err
	}
	err := retry(ctx, func() error {
		reply, err := p.src.peer(ctx, p.step(mirror.StepCheck))
		if err != nil {
			return err
		}
		return p.checkUncopied(reply)
	})
	if err != nil {
		return err
	}
	return p.moveTo(ctx, mirror.Draining, p.link.Revision)
}

// demoteSource is the endReader that makes the source read-only. It is refused if the source was forced writable.
func (p *promotion) demoteSource(ctx context.Context, topics []*metadata.Topic) (map[string][]int64, error) {
	reply, err := p.src.peer(ctx, p.step(mirror.StepDemote))
	switch {
	case err != nil:
		return nil, err
	case reply.Pending != "":
		return nil, fmt.Errorf("at the source: %s", reply.Pending)
	case len(reply.Ends) != len(topics):
		return nil, refused("a topic was deleted during the switchover: cancel it")
	}
	return reply.Ends, p.checkUncopied(reply)
}

// cancel stores its intent first, so that no request promotes this cluster once the source is writable again.
func (p *promotion) cancel(ctx context.Context) error {
	if p.link.State == mirror.Active {
		return nil
	}
	if err := inState(p.link, mirror.Draining, mirror.Canceling); err != nil {
		return err
	}
	if err := p.moveTo(ctx, mirror.Canceling, p.link.Attempt); err != nil {
		return err
	}
	if err := p.ask(ctx, p.step(mirror.StepCancel)); err != nil {
		return err
	}
	return p.moveTo(ctx, mirror.Active, 0)
}

func (p *promotion) ask(ctx context.Context, req mirror.PeerRequest) error {
	return retry(ctx, func() error {
		_, err := p.src.peer(ctx, req)
		return err
	})
}

func (p *promotion) step(step string) mirror.PeerRequest {
	m := p.link
	req := &mirror.SwitchRequest{Step: step, Attempt: m.Attempt, SourceClusterID: m.SourceClusterID,
		TargetClusterID: p.state().ClusterID, Reverse: mirror.CreateRequest{Name: m.Name, Topics: m.Topics,
			Groups: m.Groups, ACLs: m.ACLs, BytesPerSecond: m.BytesPerSecond, Options: mirror.Options(m.Options)}}
	if step == mirror.StepCheck || step == mirror.StepDemote {
		req.Reverse.Source = p.reverseSource()
		req.Copiers = p.copierNames()
		req.ListUncopied = !p.req.AllowStateLoss
		req.Incarnations = map[string]int64{}
		for _, t := range p.topics() {
			req.Incarnations[t.Name] = t.Incarnation
			req.Topics = append(req.Topics, mirror.TopicPair{Name: t.Name, SourceID: t.Mirror.SourceID, TargetID: t.ID})
		}
	}
	if step == mirror.StepReverse {
		req.CopiedGroups = namesThatFit(m.Copied.Groups)
	}
	return mirror.PeerRequest{Switch: req}
}

// reverseSource applies the defaults of PromoteRequest.Reverse.
func (p *promotion) reverseSource() mirror.Source {
	s, own := p.req.Reverse, p.src.opened
	if s.User == "" && s.Cert == "" {
		s.Cert, s.Key = own.Cert, own.Key
		if own.TLS { // otherwise the password would travel in clear text
			s.Mechanism, s.User, s.Password = own.Mechanism, own.User, own.Password
		}
	}
	if !s.TLS && own.TLS {
		s.TLS, s.CA, s.InsecureSkipVerify = true, own.CA, own.InsecureSkipVerify
	}
	if len(s.Brokers) == 0 {
		for _, b := range p.state().SortedBrokers() {
			if names := sortedKeys(b.KafkaAddrs); len(names) > 0 {
				s.Brokers = append(s.Brokers, cmp.Or(b.KafkaAddrs[api.DefaultKafkaListener], b.KafkaAddrs[names[0]]))
			}
		}
	}
	return s
}
