package recordschemas

// Most keys have no schema, and any of them may begin like a schema ID: every big-endian long below 2^56 does. So an ID
// in a key counts only if the subject TOPIC-key has it, or if the topic says that its keys have other subjects. An ID
// in a header always counts. Any other ID is foreign, and serves only to compare the keys of an upsert table.

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar/stored"
	"github.com/flotilla-log/flotilla/broker/internal/schemas"
	"github.com/flotilla-log/flotilla/broker/internal/tables/connectjson"
	"github.com/flotilla-log/flotilla/broker/internal/tables/convert"
	"github.com/flotilla-log/flotilla/broker/internal/tables/keyid"
	"github.com/flotilla-log/flotilla/broker/internal/tables/settings"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
	"github.com/flotilla-log/flotilla/proto/record"
	"github.com/flotilla-log/flotilla/proto/schema"
	"github.com/flotilla-log/flotilla/proto/schema/schemaid"
	"github.com/flotilla-log/flotilla/proto/schema/subjectname"
	"github.com/flotilla-log/flotilla/proto/schema/typed"
)

var _ convert.KeySchemas = (*Resolver)(nil)

// keySubject is what a Resolver knows of the subject TOPIC-key.
type keySubject struct {
	name string
	// versions has those of the subject in all contexts, and those of its alias's target.
	versions map[schemaid.ID]ref
	// latest is zero if the subject has no version.
	latest ref
}

// Key implements convert.KeySchemas.
func (r *Resolver) Key(ctx context.Context, batch *record.Header, rec *record.Record) (key convert.Key, err error) {
	r.noteReads()
	key, err = r.pulsarKey(ctx, batch, rec)
	if key.Decoder != nil || err != nil {
		return key, err
	}
	text := bytes.TrimLeft(rec.Key, " \t\r\n")
	header, _ := rec.Header(schemaid.KeyHeader)
	switch {
	case header != nil || len(rec.Key) > 0 && rec.Key[0] <= 1:
		key, err = r.keyByID(ctx, rec.Key, header, header != nil || r.keysHaveOtherSubjects())
	case connectjson.Resembles(text):
		key = r.embeddedKey(text)
		if key.Prefix != nil {
			key.Prefix = rec.Key[:len(rec.Key)-len(text)+len(key.Prefix)]
		}
	}
	if key.Decoder == nil && err == nil && r.cfg.Mode == settings.Latest {
		key, err = r.latestKey(ctx, rec.Key)
	}
	return usableKey(key, err)
}

// ForeignKey implements convert.KeySchemas.
func (r *Resolver) ForeignKey(ctx context.Context, rec *record.Record) (convert.Key, error) {
	if len(rec.Key) > 0 && rec.Key[0] <= 1 {
		return usableKey(r.keyByID(ctx, rec.Key, nil, true))
	}
	version, err := r.latestForeignKeys(ctx)
	if err != nil {
		return convert.Key{}, err
	}
	return usableKey(r.plainKey(ctx, version, rec.Key))
}

// latestForeignKeys returns the latest version of OTHER-key if the values are read with OTHER-value, as those of a
// topic that was restored under another name are. Otherwise it returns zero.
func (r *Resolver) latestForeignKeys(ctx context.Context) (ref, error) {
	other, ok := strings.CutSuffix(r.cfg.Subject, "-value")
	if !ok || r.cfg.Mode != settings.Latest {
		return ref{}, nil
	}
	if r.current.foreignKeys == nil {
		version, err := r.latestVersion(ctx, other+"-key")
		if isAbsent(err) {
			version = ref{}
		} else if err != nil {
			return ref{}, err
		}
		r.current.foreignKeys = &version
	}
	return *r.current.foreignKeys, nil
}

// pulsarKey serves the type KEY_VALUE in the encoding SEPARATED.
func (r *Resolver) pulsarKey(ctx context.Context, batch *record.Header, rec *record.Record) (convert.Key, error) {
	version, ok := stored.SubjectVersion(rec)
	if !ok || r.cfg.Mode == settings.Latest || !r.isPulsars(batch, rec) {
		return convert.Key{}, nil
	}
	s, err := r.load(ctx, ref{subject: r.ownSubject, version: version})
	if err != nil || s.pulsar == nil || s.pulsar.separated == nil {
		return usableKey(convert.Key{}, err)
	}
	key := s.pulsar.separated.asKey
	if key.Decoder.Type().Kind == typed.Binary { // The bytes may name a schema themselves.
		return convert.Key{}, nil
	}
	key.Payload = rec.Key
	return key, nil
}

// usableKey turns a permanent error into a key without a schema.
func usableKey(key convert.Key, err error) (convert.Key, error) {
	if errors.Is(err, convert.ErrUndecodable) {
		return convert.Key{}, nil
	}
	return key, err
}

func (r *Resolver) embeddedKey(data []byte) convert.Key {
	m, err := r.embeddedKeys.Read(data)
	if err != nil {
		return convert.Key{}
	}
	return convert.Key{Decoder: m.Decoder, Prefix: m.Prefix, Payload: m.Payload, Encoding: m.Encoding,
		Name: m.Decoder.Name(), Syntax: keyid.TypedJSON}
}

func (r *Resolver) keyByID(ctx context.Context, data, header []byte, anySubject bool) (convert.Key, error) {
	frame, err := schemaid.Parse(data, header)
	if err != nil || !frame.ID.HasGUID && frame.ID.Number <= 0 {
		return convert.Key{}, nil
	}
	if _, known := r.keys.versions[frame.ID]; !known {
		if err := r.listKeys(ctx); err != nil {
			return convert.Key{}, err
		}
	}
	version, known := r.keys.versions[frame.ID]
	if !known && !anySubject {
		return convert.Key{}, nil
	}
	s, err := r.load(ctx, cmp.Or(version, ref{id: frame.ID}))
	if err != nil || s.unusable != nil {
		return convert.Key{}, err
	}
	payload, indexes, err := frame.Payload(s.parsed.Type() == schema.Protobuf)
	if err != nil {
		return convert.Key{}, nil
	}
	d, err := s.decoderFor(use{key: true}, indexes)
	prefix := data[:len(data)-len(payload)]
	key := convert.Key{Decoder: d.decoder, Prefix: prefix, Payload: payload, Encoding: d.encoding, Name: d.name}
	if s.parsed.Type() == schema.JSON {
		key.Syntax = keyid.PlainJSON
	}
	return key, err
}

func (r *Resolver) keysHaveOtherSubjects() bool {
	strategy := r.cfg.Settings[metadata.KeyStrategy]
	return strategy != "" && strategy != metadata.TopicNameStrategy
}

func (r *Resolver) latestKey(ctx context.Context, data []byte) (convert.Key, error) {
	if err := r.listKeys(ctx); err != nil {
		return convert.Key{}, err
	}
	return r.plainKey(ctx, r.keys.latest, data)
}

// plainKey serves plain JSON, unless version is zero. Its bytes do not depend on a schema, so it has no name.
func (r *Resolver) plainKey(ctx context.Context, version ref, data []byte) (convert.Key, error) {
	if version == (ref{}) {
		return convert.Key{}, nil
	}
	s, err := r.load(ctx, version)
	if err != nil {
		return convert.Key{}, err
	}
	d, err := s.decoderFor(use{key: true, json: true}, nil)
	if err == nil && string(bytes.TrimSpace(data)) == "null" {
		d.decoder = nullDecoder{d.decoder}
	}
	return convert.Key{Decoder: d.decoder, Payload: data, Encoding: d.encoding, Assumed: d.fingerprint,
		Syntax: keyid.PlainJSON}, err
}

// nullDecoder reads the text null, which stands for a missing key even if the subject does not allow it.
type nullDecoder struct{ typed.Decoder }

func (nullDecoder) Decode([]byte) (typed.Value, error) { return typed.Value{Null: true}, nil }

// listKeys updates r.keys, at most once for each read of the log.
func (r *Resolver) listKeys(ctx context.Context) error {
	if r.current.keysListed {
		return nil
	}
	subject, versions, err := r.keyVersions(tenancy.WithKey(ctx, r.tenant))
	if err != nil && !isAbsent(err) {
		return fmt.Errorf("listing the versions of the subject %q: %w", r.keys.name, err)
	}
	r.current.keysListed = true
	r.keys.versions, r.keys.latest = map[schemaid.ID]ref{}, ref{}
	for _, v := range versions {
		version, id := ref{subject: v.Subject, version: v.Version}, schemaid.ID{Number: v.ID}
		// Each context has its own IDs.
		if _, taken := r.keys.versions[id]; !taken || v.Subject == subject {
			r.keys.versions[id] = version
		}
		r.keys.versions[schemaid.ID{GUID: schemaid.GUID(v.GUID), HasGUID: true}] = version
		if v.Subject == subject && !v.Deleted {
			r.keys.latest = version
		}
	}
	return nil
}

// keyVersions also returns the subject that TOPIC-key stands for.
func (r *Resolver) keyVersions(ctx context.Context) (string, []schemas.Version, error) {
	resolved, err := r.cfg.Registry.ResolveSubject(ctx, schemas.ResolveRequest{Name: r.keys.name, FollowAlias: true})
	if err != nil {
		return "", nil, err
	}
	if resolved.Alias == "" {
		versions, err := r.cfg.Registry.ListSchemas(ctx,
			schemas.ListRequest{Select: subjectname.Any + r.keys.name, Deleted: true})
		// Other subjects with that prefix can make the list too long.
		if schemas.CodeOf(err) != schemas.TooLarge {
			return resolved.Subject, slices.DeleteFunc(versions, r.keys.lacks), err
		}
	}
	versions, err := r.cfg.Registry.ListSchemas(ctx, schemas.ListRequest{Subject: resolved.Subject, Deleted: true})
	return resolved.Subject, versions, err
}

func (k *keySubject) lacks(v schemas.Version) bool {
	_, name := subjectname.Split(v.Subject)
	return name != k.name
}
