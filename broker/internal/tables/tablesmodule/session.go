package tablesmodule

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"sync/atomic"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/tables/builtin"
	"github.com/flotilla-log/flotilla/broker/internal/tables/commit"
	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tables/format"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/broker/internal/tables/state"
	"github.com/flotilla-log/flotilla/proto/feature"
	"github.com/flotilla-log/flotilla/proto/record"
)

// term identifies what a committer was started for. It changes with a drop, a resumption, a new name and a
// switchover.
type term struct {
	id          string
	resumes     int64
	mirrorEpoch uint64
}

func termOf(t *state.Table) term { return term{t.ID, t.Resumes, t.MirrorEpoch} }

var errSuperseded = errors.New("the table was dropped or resumed since this committer began")

// session implements commit.Cluster and builtin.Pointer for one committer.
type session struct {
	*worker
	term  term
	owner state.Owner
	// owned is set while the external catalog's last answer has named owner.
	owned atomic.Bool
}

func (w *worker) newSession(v *view) *session {
	return &session{worker: w, term: termOf(v.table), owner: v.table.Owner()}
}

func (s *session) config(v *view) commit.Config {
	m := s.m
	cfg := commit.Config{Cluster: s, Open: m.opener(v), Budget: m.budget, Now: m.host.Now,
		Logger: m.log, OrphanAge: m.cfg.OrphanAge, MaintainEvery: m.cfg.MaintainEvery,
		Panics: m.route.Panics, Schemas: m.schemasOfErrorRows(v.topic)}
	if v.external {
		entry := &externalTable{Catalog: m.externalEntry(s.name, v.table.Name), session: s}
		entry.suspectName.Store(!v.table.Exists() && !portableName.MatchString(externalName(s.name, v.table.Name)))
		cfg.Catalog, cfg.External = entry, true
	} else {
		cfg.Catalog = builtin.New(builtin.Config{Pointer: s, Parent: v.parent, Open: cfg.Open, Now: m.host.Now})
	}
	return cfg
}

// checkTerm fails unless the view has the object that the committer was started for.
func (s *session) checkTerm(v *view) error {
	if v.table == nil || termOf(v.table) != s.term {
		return errSuperseded
	}
	return nil
}

func (s *session) checkWritable(v *view) error {
	if err := s.checkTerm(v); err != nil {
		return err
	}
	return v.checkWritable()
}

// Source implements commit.Cluster.
func (s *session) Source(ctx context.Context) (commit.Source, error) {
	if _, err := s.m.route.UpToDate(ctx); err != nil {
		return commit.Source{}, err
	}
	return s.LocalSource()
}

// LocalSource implements commit.Cluster. It goes by the fence's last result, so that an outage of the store is a
// problem that the committer reports. Each write asks the fence itself.
func (s *session) LocalSource() (commit.Source, error) {
	v, err := s.m.viewOf(s.m.route.Metadata.Latest(), s.name)
	if err != nil {
		return commit.Source{}, err
	}
	if v.fenced {
		return commit.Source{}, objectstore.ErrFenced
	}
	if err := s.checkWritable(v); err != nil {
		return commit.Source{}, err
	}
	source := commit.Source{ClusterID: v.clusterID, Topic: v.name, TopicID: v.topic.ID,
		Settings: settings.Of(v.topic.Settings), TableUUID: v.table.TableUUID, Inherits: v.inherits,
		Replaces: v.table.FromStart, Start: v.table.Start, Columns: s.m.route.Metadata.Level() >= feature.TableColumns,
		KeyIDs: s.m.route.Metadata.Level() >= feature.TableKeyIDs}
	if r := v.table.Reconversion; r.Running() {
		source.Reconversion = r.ID
	}
	for _, p := range v.topic.Partitions {
		source.Leaders = append(source.Leaders, int32(s.m.route.Leader(p)))
	}
	return source, nil
}

// Idle implements commit.Cluster. It is false if a log ends before the table does, so that the committer finds that.
func (s *session) Idle(ctx context.Context, next []record.Offset) bool {
	t := s.m.route.Metadata.Latest().Topic(s.name)
	if t == nil || hexID(t.ID) != s.owner.TopicID {
		return false
	}
	stable := api.Position{Kind: api.PositionLatest, Isolation: record.ReadCommitted}
	for i, status := range s.m.route.Statuses(ctx, t.Partitions) {
		if !status.Leads {
			return false
		}
		if status.HighWatermark == offsetAt(next, i) {
			continue
		}
		end, err := s.m.host.Records.ListOffsetAnywhere(ctx, t.Partitions[i].TP(), stable)
		if err != nil || end.Offset != offsetAt(next, i) {
			return false
		}
	}
	s.idleMs.Store(s.m.host.Now().UnixMilli())
	return true
}

// Convert implements commit.Cluster.
func (s *session) Convert(ctx context.Context, broker int32, req *convert.Request) (*convert.Result, error) {
	return s.m.askToConvert(ctx, api.BrokerID(broker), req)
}

// Publish implements commit.Cluster. It also stores the progress of a commit that a pause has overtaken.
func (s *session) Publish(ctx context.Context, p commit.Progress) error {
	if p.TableUUID != "" {
		s.upserts.Store(p.Upserts)
	}
	return s.m.change(ctx, s.name, func(v *view) error {
		if err := s.checkTerm(v); err != nil {
			return err
		}
		v.publish(p, s.owned.Load())
		v.noteStart(p)
		return nil
	})
}

// Get implements builtin.Pointer.
func (s *session) Get(ctx context.Context) (string, error) {
	v, err := s.m.currentView(ctx, s.name)
	if err != nil {
		return "", err
	}
	if err := s.checkTerm(v); err != nil {
		return "", err
	}
	return v.table.Pointer, nil
}

// Swap implements builtin.Pointer.
func (s *session) Swap(ctx context.Context, old, next string) error {
	return s.m.change(ctx, s.name, func(v *view) error {
		if err := s.checkWritable(v); err != nil {
			return err
		}
		return v.swap(old, next)
	})
}

// externalTable does for an external catalog what Swap and the guarded store do for the built-in one.
type externalTable struct {
	format.Catalog
	session *session
	// suspectName is set while the catalog may be refusing the table for its name.
	suspectName atomic.Bool
}

// portableName matches the names that all known catalogs allow.
var portableName = regexp.MustCompile(`^[a-z0-9_]+$`)

func (e *externalTable) Load(ctx context.Context) (*format.Table, error) {
	return e.note(e.Catalog.Load(ctx))
}

func (e *externalTable) Create(ctx context.Context, d format.Definition) (*format.Table, error) {
	if err := e.check(ctx); err != nil {
		return nil, err
	}
	return e.note(e.Catalog.Create(ctx, d))
}

func (e *externalTable) Commit(ctx context.Context, c format.Commit) (*format.Table, error) {
	if err := e.check(ctx); err != nil {
		return nil, err
	}
	return e.note(e.Catalog.Commit(ctx, c))
}

func (e *externalTable) check(ctx context.Context) error {
	if _, err := e.session.Source(ctx); err != nil {
		return err
	}
	return e.session.m.files.Fence.CheckWrite(ctx)
}

func (e *externalTable) note(t *format.Table, err error) (*format.Table, error) {
	switch {
	case err == nil:
		e.suspectName.Store(false)
		e.session.owned.Store(ownerOf(t.Metadata) == e.session.owner)
	case e.suspectName.Load(): // The advice comes first, because a long text loses its end.
		err = fmt.Errorf("if the catalog allows only a-z, 0-9 and _ in names, set %s: %w", settings.TableNameKey, err)
	}
	return t, err
}

// ownerOf returns the topic that a table names as its source, or the zero Owner.
func ownerOf(m *format.Metadata) (owner state.Owner) {
	if json.Unmarshal([]byte(m.Properties[commit.ProgressProperty]), &owner) != nil {
		return state.Owner{}
	}
	return owner
}
