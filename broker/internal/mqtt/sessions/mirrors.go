package sessions

import (
	"context"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/calls"
	"github.com/flotilla-log/flotilla/broker/internal/base/peercall"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/mirroring"
	"github.com/flotilla-log/flotilla/broker/internal/mqtt/state"
	"github.com/flotilla-log/flotilla/partition"
)

// errSwitchedOver ends a connection, so that the client repeats its request at the other cluster.
var errSwitchedOver = api.Errorf(api.CodeCoordinatorNotAvailable,
	"a switchover has made the topic read-only: connect to the cluster where it is writable")

// isSwitchedOver reports whether a message was refused because of a switchover. Only the text of the error survives the
// way from another broker or through an outbox. This broker's metadata may not show the switchover yet.
func (sp *space) isSwitchedOver(m *mqtt.Message, err error) bool {
	if err == nil || api.CodeOf(err) != api.CodePolicyViolation ||
		!strings.Contains(err.Error(), partition.ErrReadOnly.Error()) {
		return false
	}
	set := sp.service.Rules()
	to := set.Route(sp.tenant, m)
	return to != nil && !mirroring.IsStandby(set.Metadata, to.Of)
}

// These calls need feature.MirroredState.
var (
	methodExport = calls.Method[mirroring.Export, []byte]{Number: peercall.MQTTExport, Response: calls.Bytes,
		Request: func(f *calls.Fields, r *mirroring.Export) {
			calls.Uint(f, &r.Since.Epoch)
			calls.Uint(f, &r.Since.Revision)
			itemFields(f, &r.After)
			calls.String(f, &r.Target)
			calls.Bool(f, &r.Final)
			calls.List(f, &r.Topics, calls.String)
			calls.List(f, &r.Returned, calls.String)
		}}
	methodImport = calls.Method[mirroring.Import, mirroring.Result]{Number: peercall.MQTTImport,
		Request: func(f *calls.Fields, r *mirroring.Import) {
			calls.String(f, &r.Link)
			calls.Uint(f, &r.Revision)
			itemFields(f, &r.After)
			calls.List(f, &r.Topics, calls.String)
			calls.List(f, &r.Ends, endFields)
			calls.Bytes(f, &r.Page)
		},
		Response: func(f *calls.Fields, r *mirroring.Result) {
			calls.List(f, (*[]mirroring.Loss)(&r.Losses), lossFields)
			calls.List(f, &r.Needed, endFields)
		}}
)

func byteField[T ~byte](f *calls.Fields, v *T) {
	n := uint16(*v)
	calls.Uint(f, &n)
	if T(n) != *v { // encoding must not write
		*v = T(n)
	}
}

func itemFields(f *calls.Fields, v *state.Item) {
	byteField(f, &v.Kind)
	calls.String(f, &v.Tenant)
	calls.String(f, &v.Name)
}

func endFields(f *calls.Fields, v *mirroring.End) {
	calls.TopicPartition(f, &v.TopicPartition)
	calls.Int(f, &v.Offset)
}

func lossFields(f *calls.Fields, v *mirroring.Loss) {
	byteField(f, &v.Kind)
	byteField(f, &v.Reason)
	calls.Int(f, &v.Count)
	calls.String(f, &v.First)
}

// Export returns a page for the target of a mirror, without regard to ACLs.
func (s *Service) Export(ctx context.Context, req mirroring.Export) (*mirroring.Page, error) {
	encoded, err := administer(ctx, s, methodExport, req)
	if err != nil {
		return nil, err
	}
	if len(encoded) == 0 {
		return mirroring.EmptyPage(req.Request), nil
	}
	return mirroring.DecodePage(encoded, req.After)
}

// Import applies a page. It does nothing in a cluster without mqtt.StateTopic.
func (s *Service) Import(ctx context.Context, req mirroring.Import) (mirroring.Result, error) {
	return administer(ctx, s, methodImport, req)
}

// CreateState creates mqtt.StateTopic unless it exists. It creates no default topic, whose name a mirror may need.
func (s *Service) CreateState(ctx context.Context) error {
	if t := s.Route.Metadata.Latest().Topic(mqtt.StateTopic); t != nil {
		if !t.Internal {
			return errStateTopicTaken
		}
		return nil
	}
	if err := s.Create(ctx, mqtt.StateTopic); err != nil && api.CodeOf(err) != api.CodeTopicAlreadyExists {
		return err
	}
	return nil
}
