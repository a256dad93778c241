package mqadmin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// Checker is what an import asks the broker before it changes anything.
type Checker interface {
	// CheckDefinition validates an argument of Admin.Create.
	CheckDefinition(ctx context.Context, object any) (struct{}, error)
}

// Report is the outcome of an import.
type Report struct {
	// Imported counts objects by kind, including those that existed already.
	Imported map[string]int64 `json:"imported"`
	Omitted  []Omission       `json:"not_imported"`
}

// Omission is an object that was not imported, or only in part.
type Omission struct {
	Kind   string `json:"kind"`
	VHost  string `json:"vhost"`
	Name   string `json:"name"`
	Reason string `json:"reason"`
}

const (
	kindVHost, kindPolicy, kindExchange, kindQueue, kindBinding = "vhost", "policy", "exchange", "queue", "binding"
	kindUser, kindPermission                                    = "user", "permission"

	kindOperatorPolicy, kindGlobal = "operator policy", "global parameter"

	// parallelWrites lets the writes of an import share syncs and elections.
	parallelWrites = 8
)

// id names an object of any kind.
type id struct{ kind, vhost, name string }

func vhostID(name string) id { return id{kindVHost, "", name} }

// step creates one object.
type step struct {
	id
	object any
	needs  []id
}

type importer struct {
	Admin
	Report
	ctx    context.Context
	dryRun bool
	// exists has the objects of the cluster, and those that the import has created or would create.
	exists map[id]bool
}

// Import adds the objects of a definitions file, all into vhost unless that is empty. It deletes nothing, and can be
// repeated. A malformed file changes nothing. An object that is unsupported or conflicts is left out and reported.
func (a Admin) Import(ctx context.Context, text []byte, vhost string, dryRun bool) (Report, error) {
	if err := a.MayImport(ctx); err != nil {
		return Report{}, err
	}
	f, unknown, err := parse(text, vhost)
	if err != nil {
		return Report{}, err
	}
	if a.Broker.Metadata([]string{}).Level < feature.Routing {
		return Report{}, invalid("an import needs feature level %d: finish the upgrade first", feature.Routing)
	}
	im := &importer{a, Report{map[string]int64{}, []Omission{}}, ctx, dryRun, map[id]bool{}}
	if err := im.load(vhost); err != nil {
		return Report{}, err
	}
	im.omitUnsupported(f, unknown)
	if vhost != "" {
		im.omitClusterWide(f)
	} else if f.OriginalVHost != "" && f.Metadata != nil {
		f.VHosts = append(f.VHosts, VHost{Name: f.OriginalVHost, Metadata: *f.Metadata})
	}
	for _, stage := range im.plan(f) {
		if err := im.apply(stage); err != nil {
			return Report{}, err
		}
	}
	err = im.importUsers(f)
	return im.Report, err
}

func (im *importer) omit(o id, format string, args ...any) {
	im.Omitted = append(im.Omitted, Omission{o.kind, o.vhost, o.name, fmt.Sprintf(format, args...)})
}

func (im *importer) load(vhost string) error {
	d, err := im.Topology(im.ctx, vhost)
	for _, v := range d.VHosts {
		im.add(vhostID(v.Name))
	}
	for _, e := range d.Exchanges {
		im.add(id{kindExchange, e.Name.VHost, e.Name.Name})
	}
	for _, q := range d.Queues {
		im.add(id{kindQueue, q.Name.VHost, q.Name.Name})
	}
	return err
}

func (im *importer) add(o id) {
	im.exists[o] = true
	if o.kind == kindVHost {
		for _, name := range predeclared {
			im.exists[id{kindExchange, o.name, name}] = true
		}
	}
}

func (im *importer) omitUnsupported(f *File, unknown []string) {
	for _, key := range unknown {
		im.omit(id{"section", "", key}, "not supported")
	}
	for _, p := range f.Parameters {
		im.omit(id{"parameter", p.VHost, p.Name}, "the component %q is not supported", p.Component)
	}
}

func (im *importer) omitClusterWide(f *File) {
	for _, o := range slices.Concat(
		Map(f.VHosts, func(v VHost) id { return vhostID(v.Name) }),
		Map(f.Users, func(u UserRecord) id { return id{kindUser, "", u.Name} }),
		Map(f.Permissions, func(p Permission) id { return id{kindPermission, p.VHost, p.User} }),
		Map(f.Topics, func(p TopicPermission) id { return id{kindTopicPermission, p.VHost, p.User} }),
	) {
		im.omit(o, "not part of an import into one virtual host")
	}
	for _, p := range f.Globals {
		if !p.Global().IdentifiesCluster() {
			im.omit(id{kindGlobal, "", p.Name}, "not part of an import into one virtual host")
		}
	}
	f.VHosts, f.Users, f.Permissions, f.Topics, f.Globals = nil, nil, nil, nil, nil
}

func (im *importer) check(object any) error { return im.Check(im.ctx, object) }

func policyKind(operator bool) string {
	if operator {
		return kindOperatorPolicy
	}
	return kindPolicy
}

// plan returns the valid steps, in stages that depend only on earlier ones.
func (im *importer) plan(f *File) [][]step {
	in := func(kind, vhost, name string, object any, needs ...id) step {
		return step{id{kind, vhost, name}, object, append([]id{vhostID(vhost)}, needs...)}
	}
	f.Exchanges = slices.DeleteFunc(f.Exchanges,
		func(e Exchange) bool { return e.Name == "" || slices.Contains(predeclared, e.Name) })
	stages := [][]step{
		Map(f.VHosts, func(v VHost) step { return step{id: vhostID(v.Name), object: v.Model()} }),
		Map(f.Policies, func(p Policy) step {
			return in(policyKind(p.Operator), p.VHost, p.Name, im.supported(p.Model()))
		}),
		Map(f.Exchanges, func(e Exchange) step { return in(kindExchange, e.VHost, e.Name, e.Model()) }),
		Map(f.Queues, func(q Queue) step { return in(kindQueue, q.VHost, q.Name, q.Model()) }),
		Map(f.Bindings, func(b Binding) step {
			return in(kindBinding, b.VHost, fmt.Sprintf("%s -> %s (%s)", b.Source, b.Destination, b.Key), b.Model(),
				id{kindExchange, b.VHost, b.Source}, id{b.DestinationType, b.VHost, b.Destination})
		}),
		parameterSteps(f), // last, so that max-queues does not refuse the file's own queues
	}
	seen := map[id]bool{}
	for i := range stages {
		stages[i] = slices.DeleteFunc(stages[i], func(s step) bool {
			err := im.check(s.object)
			if seen[s.id] && s.kind != kindBinding {
				err = invalid("defined more than once: the first definition applies")
			}
			if seen[s.id] = true; err != nil {
				im.omit(s.id, "%v", err)
			}
			return err != nil
		})
	}
	return stages
}

// supported removes the keys that a policy cannot have. A policy stays even if no key is left: otherwise one of lower
// priority would apply to its queues, and could expire their messages.
func (im *importer) supported(p mq.Policy) mq.Policy {
	kept, dropped := mq.Table{}, []string{}
	for _, key := range slices.Sorted(maps.Keys(p.Definition)) {
		probe := p
		if probe.Definition = (mq.Table{key: p.Definition[key]}); im.check(probe) == nil {
			kept[key] = p.Definition[key]
		} else {
			dropped = append(dropped, key)
		}
	}
	if len(dropped) > 0 && im.check(mq.Policy{Name: p.Name, Pattern: p.Pattern, ApplyTo: p.ApplyTo}) == nil {
		im.omit(id{policyKind(p.Operator), p.Name.VHost, p.Name.Name},
			"imported without these unsupported or invalid keys: %s", strings.Join(dropped, ", "))
		p.Definition = kept
	}
	return p
}

func (im *importer) apply(stage []step) error {
	refusals := make([]error, len(stage))
	group, ctx := errgroup.WithContext(im.ctx)
	group.SetLimit(parallelWrites)
	for i, s := range stage {
		if j := slices.IndexFunc(s.needs, func(o id) bool { return !im.exists[o] }); j >= 0 {
			refusals[i] = fmt.Errorf("there is no %s %q", s.needs[j].kind, s.needs[j].name)
		} else if !im.dryRun && ctx.Err() == nil {
			group.Go(func() error {
				if refusals[i] = im.Create(ctx, asImported(s.object)); interrupts(refusals[i]) {
					return fmt.Errorf("the import stopped at %s %q, and can be repeated: %w", s.kind, s.name, refusals[i])
				}
				return nil
			})
		}
	}
	if err := group.Wait(); err != nil {
		return err
	}
	for i, s := range stage {
		if refusals[i] != nil {
			im.omit(s.id, "%v", refusals[i])
		} else {
			im.add(s.id)
			im.Imported[s.kind]++
		}
	}
	return im.ctx.Err()
}

// interrupts tells a failure of the cluster from the refusal of one object.
func interrupts(err error) bool {
	code := api.CodeOf(err)
	return err != nil && mq.RefusalOf(err) == 0 && (code.Retriable() || code == api.CodeInternal)
}

func asImported(object any) any {
	if d, ok := object.(mq.QueueDefinition); ok {
		return mq.DeclareQueue{QueueDefinition: d, Imported: true}
	}
	return object
}
