package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/schemas/store"
	"github.com/flotilla-log/flotilla/broker/internal/testkit/inspect"
	"github.com/flotilla-log/flotilla/proto/schema/subjectname"
)

// schemaWork registers and deletes schemas through all brokers, and checks these rules:
//
//   - Within a context, an ID has one schema and a schema has one ID, also after a permanent deletion.
//   - After a change has returned, every broker and every refreshed cache shows it or fails.
//   - A request that the broker retries takes effect once.
//   - Of two incompatible schemas, a subject accepts at most one.
//   - In the end, no version is lost, and no cache has a deleted one.
//   - A restored cluster has all that was registered before the backup, and reuses no ID.
type schemaWork struct {
	stop       atomic.Bool
	running    atomic.Int32
	texts, ids sync.Map // by inContext of an ID, and of a text
	kept       sync.Map // IDs by subject
	removed    sync.Map // the same for deleted subjects
}

// inContext is an ID or a text within a schema context.
type inContext struct {
	context string
	value   any
}

func withSchemas(p Plan) Plan {
	p.Schemas, p.Pace, p.Absent = true, 100*milli, allWork
	p.MustCheck = []string{"visible schemas", "competing schemas", "kept schemas", "deleted schemas"}
	return p
}

// fixedSchema returns a schema that is incompatible with those of other sizes.
func fixedSchema(size int) schemas.Schema {
	return schemas.Schema{Text: fmt.Sprintf(`{"type":"fixed","name":"F","size":%d}`, size)}
}

func (r *run) schemaRegistries() (out []*store.Registry) {
	for _, n := range r.c.Members() {
		if b := n.serving(); b != nil {
			out = append(out, inspect.Of(b).Schemas)
		}
	}
	return out
}

func (r *run) startSchemas() error {
	if !r.plan.Schemas {
		return nil
	}
	for i, round := range []func([]*store.Registry, string, int){r.cycleSubject, r.cycleSubject, r.raceSchemas} {
		r.schemas.running.Add(1)
		r.work.wg.Go(func() {
			defer r.schemas.running.Add(-1)
			// A failed request may take effect later, so each round has its own subject.
			for n := 1; !r.schemas.stop.Load() && r.work.taper(80*milli, n) == nil; n++ {
				if brokers := r.schemaRegistries(); len(brokers) > 0 {
					round(brokers, subjectName(i, n), n)
				}
			}
		})
	}
	return nil
}

// subjectName puts every third subject into another context.
func subjectName(worker, n int) string {
	name := fmt.Sprint("subject-", worker, "-", n)
	if n%3 == 0 {
		return ":.other:" + name
	}
	return name
}

func (r *run) registerSchema(b schemas.Registry, req schemas.RegisterRequest) (schemas.Version, error) {
	v, err := b.RegisterSchema(context.Background(), req)
	if err == nil {
		scope := subjectname.Context(req.Subject)
		text, _ := r.schemas.texts.LoadOrStore(inContext{scope, v.ID}, req.Text)
		if id, _ := r.schemas.ids.LoadOrStore(inContext{scope, req.Text}, v.ID); id != v.ID || text != req.Text {
			r.problem("%s got ID %d, but it had ID %d, and that ID meant %s", req.Text, v.ID, id, text)
		}
	}
	return v, err
}

// cycleSubject makes requests that would fail if they were applied twice.
func (r *run) cycleSubject(brokers []*store.Registry, subject string, n int) {
	v, err := r.registerSchema(brokers[n%len(brokers)],
		schemas.RegisterRequest{Subject: subject, Schema: fixedSchema(1 + n%7), MustCreate: true})
	if err == nil {
		r.checkVisible(subject, v.ID, true)
		_, err = brokers[(n+1)%len(brokers)].DeleteSchemas(r.work.ctx,
			schemas.DeleteRequest{Subject: subject, Permanent: true, Force: true})
	}
	if schemas.CodeOf(err) != 0 {
		r.problem("%s: %v", subject, err)
	} else if err == nil {
		if r.schemas.removed.Store(subject, v.ID); n%2 == 0 { // otherwise the caches must notice by themselves
			r.checkVisible(subject, v.ID, false)
		}
	}
}

func (r *run) raceSchemas(brokers []*store.Registry, subject string, n int) {
	var wg sync.WaitGroup
	for i := range 2 {
		wg.Go(func() {
			v, err := r.registerSchema(brokers[(n+i)%len(brokers)],
				schemas.RegisterRequest{Subject: subject, Schema: fixedSchema(100 + 2*n + i)})
			if schemas.CodeOf(err) == schemas.Incompatible {
				r.checked("competing schemas", 1)
			} else if err == nil {
				if _, twice := r.schemas.kept.LoadOrStore(subject, v.ID); twice || v.Version != 1 {
					r.problem("%s accepted two incompatible schemas", subject)
				}
			}
		})
	}
	wg.Wait()
}

func (r *run) checkVisible(subject string, id int32, want bool) {
	for _, b := range r.schemaRegistries() {
		ctx, cancel := context.WithTimeout(r.work.ctx, 60*milli)
		_, err := b.GetSchema(ctx, schemas.IDRequest{ID: id, Subject: subject})
		if want && schemas.CodeOf(err) != 0 || !want && err == nil {
			r.problem("reading %s returned %v, but registered is %t", subject, err, want)
		}
		if s, err := b.Refresh(ctx, "", subject); err == nil {
			if r.checked("visible schemas", 1); (s.ByID(id) != nil) != want {
				r.problem("a cache has %d versions of %s, but registered is %t", len(s.Versions), subject, want)
			}
		}
		cancel()
	}
}

func (r *run) keptSchemas() map[any]any { return maps.Collect(r.schemas.kept.Range) }

func (r *run) checkKept(ctx context.Context, b schemas.Registry, kept map[any]any) error {
	list, err := b.ListSchemas(ctx, schemas.ListRequest{})
	list = slices.DeleteFunc(list, func(v schemas.Version) bool { return kept[v.Subject] != v.ID })
	if err == nil && len(list) != len(kept) {
		err = fmt.Errorf("%d of %d schemas are left", len(list), len(kept))
	}
	r.checked("kept schemas", len(list))
	return err
}

func (r *run) endSchemas() error {
	if !r.plan.Schemas {
		return nil
	}
	r.schemas.stop.Store(true)
	return r.eventually(groupWithin, func(ctx context.Context) error {
		if r.schemas.running.Load() > 0 {
			return errors.New("a call has not returned")
		}
		for _, b := range r.schemaRegistries() {
			if err := r.checkKept(ctx, b, r.keptSchemas()); err != nil {
				return err
			}
			for subject, id := range r.schemas.removed.Range {
				if r.checked("deleted schemas", 1); b.Cached("", subject.(string)).ByID(id.(int32)) != nil {
					return fmt.Errorf("a cache still has %s", subject)
				}
			}
		}
		return nil
	})
}

func (r *run) checkRestoredSchemas(b schemas.Registry, taken takenBackup) error {
	if !r.plan.Schemas {
		return nil
	}
	ctx := context.Background()
	for _, scope := range []string{"", ":.other:"} {
		v, err := b.RegisterSchema(ctx, schemas.RegisterRequest{Subject: scope + "restored", Schema: fixedSchema(99)})
		if err != nil {
			return err
		}
		if text, used := r.schemas.texts.Load(inContext{scope, v.ID}); used {
			return fmt.Errorf("%s got ID %d, which meant %s", v.Subject, v.ID, text)
		}
	}
	r.checked("restored registries", 1)
	return r.checkKept(ctx, b, taken.schemas)
}
