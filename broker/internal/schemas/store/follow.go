package store

import (
	"cmp"
	"context"
	"maps"
	"reflect"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/proto/feature"
)

// Follow copies the subjects of the context's tenant from the cluster with the ID source. known is the token of the
// previous call, or empty. Follow returns a token unless a subject was hidden or had a conflict.
func (r *Registry) Follow(
	ctx context.Context, source string, from schemas.Exporter, known string, conflict func(subject string, err error),
) (token string, hidden int, _ error) {
	switchovers := switchoversTo(r.host.metadata(), source) // read first, so that the export is later than these
	contexts := r.host.metadata().Level >= feature.SchemaContexts
	theirs, err := from.ExportSchemas(ctx, schemas.ExportRequest{Known: known, Contexts: contexts})
	if token = known; err == nil && theirs.Token != known {
		token, hidden, err = r.copyExport(ctx, source, from, theirs, conflict)
	}
	if err == nil && switchovers != "" {
		if !slices.Contains(theirs.Sources, r.host.metadata().ClusterID) {
			switchovers = ""
		}
		_, err = callShare.askOrCreate(ctx, r, shareRequest{source, switchovers})
	}
	return token, hidden, err
}

func (r *Registry) copyExport(
	ctx context.Context, source string, from schemas.Exporter, theirs schemas.Export, conflict func(string, error),
) (token string, hidden int, _ error) {
	ours, err := r.ExportSchemas(ctx, schemas.ExportRequest{Contexts: true})
	if err == nil {
		err = r.claimOrphans(ctx, source, ours, theirs)
	}
	if err != nil {
		return "", 0, err
	}
	f := &follower{Registry: r, source: source, from: from, guids: map[schemas.Reference]schemas.GUID{}}
	for _, sub := range theirs.Subjects {
		for _, v := range sub.Versions {
			f.guids[schemas.Reference{Subject: sub.Name, Version: v.Version}] = v.GUID
		}
	}
	conflicts, err := f.copyAll(ctx, f.differing(ours, theirs))
	if err != nil {
		return "", theirs.Hidden, err
	}
	for _, name := range slices.Sorted(maps.Keys(conflicts)) {
		conflict(name, conflicts[name])
	}
	if len(conflicts) > 0 || theirs.Hidden > 0 {
		return "", theirs.Hidden, nil
	}
	return theirs.Token, 0, nil
}

// follower is one call of Follow.
type follower struct {
	*Registry
	source   string
	from     schemas.Exporter
	guids    map[schemas.Reference]schemas.GUID // of the source's versions
	progress bool
}

// differing returns the subjects to copy. Those that the source has removed are empty.
func (f *follower) differing(ours, theirs schemas.Export) (out []schemas.ExportedSubject) {
	local := map[string]schemas.ExportedSubject{}
	for _, sub := range ours.Subjects {
		local[sub.Name] = sub
	}
	for _, sub := range theirs.Subjects {
		have, exists := local[sub.Name]
		delete(local, sub.Name)
		fromHere := sub.Origin == f.host.metadata().ClusterID
		ownGlobal := sub.IsContext() && exists && have.Origin != f.source && !reflect.DeepEqual(have.Config, sub.Config)
		if sub.Origin = f.source; !fromHere && !ownGlobal && !reflect.DeepEqual(sub, have) {
			out = append(out, sub)
		}
	}
	for name, sub := range local {
		if sub.Origin == f.source && theirs.Hidden == 0 {
			out = append(out, schemas.ExportedSubject{Name: name})
		}
	}
	return out
}

// copyAll repeats while it makes progress, because a schema needs its references first.
func (f *follower) copyAll(ctx context.Context, subjects []schemas.ExportedSubject) (map[string]error, error) {
	for {
		conflicts := map[string]error{}
		f.progress = false
		for _, sub := range subjects {
			if err := f.copy(ctx, sub); schemas.CodeOf(err) != 0 {
				conflicts[sub.Name] = err
			} else if err != nil {
				return nil, err
			}
		}
		if !f.progress {
			return conflicts, nil
		}
		subjects = slices.DeleteFunc(subjects, func(s schemas.ExportedSubject) bool { return conflicts[s.Name] == nil })
	}
}

func (f *follower) copy(ctx context.Context, sub schemas.ExportedSubject) error {
	for req := (copyRequest{Source: f.source, Subject: sub}); ; {
		res, err := callCopy.askOrCreate(ctx, f.Registry, req, checkExported(sub))
		if err != nil {
			return err
		}
		if f.progress = f.progress || res.Changed; len(res.Missing) == 0 {
			return nil
		}
		if req.Schemas != nil && !res.Changed {
			return schemas.NotPermitted.Errorf("a reference of schema %d is missing or differs here", res.Missing[0])
		}
		if req.Schemas, err = f.fetch(ctx, sub, res.Missing); err != nil {
			return err
		}
	}
}

func (f *follower) fetch(
	ctx context.Context, sub schemas.ExportedSubject, ids []int32,
) (map[int32]copiedSchema, error) {
	export, err := f.from.ExportSchemas(ctx, schemas.ExportRequest{Subject: sub.Name, IDs: ids})
	if err == nil && (len(export.Schemas) == 0 || export.Schemas[0].IDContext != idContextOf(sub)) {
		err = errStale
	}
	out := map[int32]copiedSchema{}
	for _, found := range export.Schemas {
		s := copiedSchema{Schema: found.Schema}
		for _, ref := range s.References {
			target := schemas.ReferenceTarget(idContextOf(sub), ref.Subject)
			s.Imports = append(s.Imports, f.guids[schemas.Reference{Subject: target, Version: ref.Version}])
		}
		out[found.ID], err = s, cmp.Or(err, checkSchema(s.Schema, true))
	}
	return out, err
}

func checkExported(sub schemas.ExportedSubject) error {
	err := cmp.Or(checkOptionalSubject(sub.Name), checkConfig(sub.Config), checkAlias(sub.Name, sub.Config.Alias))
	last := int32(0)
	for i, v := range sub.Versions {
		if sub.Name == "" || i >= maxVersions || v.Version <= last || v.ID == 0 {
			return schemas.InvalidVersion.Errorf("the source sent an invalid version %d", v.Version)
		}
		err, last = cmp.Or(err, checkVersion(v.ID, v.Version, v.Properties)), v.Version
	}
	return err
}
