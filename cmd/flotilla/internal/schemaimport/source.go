// Package schemaimport copies a registry that serves Confluent's REST API into a cluster.
package schemaimport

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/cenkalti/backoff/v7"
	"golang.org/x/sync/errgroup"

	"github.com/flotilla-log/flotilla/client"
	"github.com/flotilla-log/flotilla/proto/schema/schemaid"
	"github.com/flotilla-log/flotilla/proto/schema/subjectname"
)

// Readers is the number of concurrent requests to the source.
const Readers = 4

const responseBytesMax, totalBytesMax = 64 << 20, 1 << 30

var errNotFound = errors.New("not found")

// Source is the registry to copy. It is only read.
type Source struct {
	URL    string // with the credentials, and without a slash at the end
	Client *http.Client

	bytesRead atomic.Int64
}

// Subject is what the source has under one name. The name of a context holds its configuration.
type Subject struct {
	name     string
	versions []client.SchemaVersion // ascending
	config   client.SchemaConfig
	problems []string
	skipped  bool
}

// Read loads the whole registry.
func (s *Source) Read(ctx context.Context, progress Progress) ([]Subject, error) {
	names, err := list[string](ctx, s, "/subjects?deleted=true")
	if err != nil {
		return nil, err
	}
	aliases, err := s.readAliases(ctx)
	if err != nil {
		return nil, err
	}
	names = withContexts(append(names, aliases...))
	subjects := make([]Subject, len(names))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(Readers)
	var read atomic.Int64
	for i, name := range names {
		subjects[i].name = name
		group.Go(func() error {
			err := s.readSubject(ctx, &subjects[i])
			progress(int(read.Add(1)), len(names))
			return err
		})
	}
	return subjects, group.Wait()
}

// withContexts returns the distinct names of subjects, followed by those of the configurations that apply to them.
func withContexts(names []string) []string {
	contexts := []string{""}
	for _, name := range names {
		if context := subjectname.Context(name); context != "" {
			contexts = append(contexts, context, subjectname.Global)
		}
	}
	slices.Sort(names)
	slices.Sort(contexts)
	return slices.Concat(slices.Compact(names), slices.Compact(contexts))
}

// listedVersion is an element of the list /schemas.
type listedVersion struct {
	Subject string
	Version int32
	Aliases []string
	schemaBody
}

// readSchemas calls visit for each version in a list. Like list, it asks for pages until one has nothing new.
func (s *Source) readSchemas(ctx context.Context, query string, visit func(listedVersion)) error {
	for seen := (map[versionKey]bool{}); ; {
		var page []listedVersion
		known := len(seen)
		if err := s.get(ctx, fmt.Sprintf("/schemas?%s&offset=%d", query, known), &page); err != nil {
			return err
		}
		for _, v := range page {
			if key := (versionKey{v.Subject, v.Version}); !seen[key] {
				seen[key] = true
				visit(v)
			}
		}
		if len(seen) == known {
			return nil
		}
	}
}

// readAliases returns the subjects that have an alias. Those without versions are not in the list of subjects.
func (s *Source) readAliases(ctx context.Context) (names []string, _ error) {
	err := s.readSchemas(ctx, "aliases=true&latestOnly=true&deleted=true&subjectPrefix="+url.QueryEscape(subjectname.Any),
		func(v listedVersion) { names = append(names, v.Aliases...) })
	if errors.Is(err, errNotFound) { // a registry without this list has no aliases either
		return nil, nil
	}
	return names, err
}

func (s *Source) readSubject(ctx context.Context, subject *Subject) error {
	escaped := url.PathEscape(subject.name)
	switch canonical := subjectname.Canonical(subject.name); {
	case subject.name == "":
		return s.readConfig(ctx, "/config?defaultToGlobal=true", subject)
	case canonical != subject.name:
		subject.skipped = true
		subject.problems = []string{fmt.Sprintf("its name is another spelling of %q", canonical)}
		return nil
	}
	if err := s.readConfig(ctx, "/config/"+escaped, subject); err != nil || subjectname.IsContext(subject.name) {
		return err
	}
	var mode struct{ Mode string }
	if err := s.get(ctx, "/mode/"+escaped, &mode); err != nil && !errors.Is(err, errNotFound) {
		return err
	}
	subject.config.Mode = mode.Mode
	if subject.config.Alias != "" {
		return s.readHiddenVersions(ctx, subject)
	}
	return s.readVersions(ctx, subject)
}

// readHiddenVersions reads the own versions of a subject with an alias. Records may still carry their IDs.
func (s *Source) readHiddenVersions(ctx context.Context, subject *Subject) error {
	query := "subjectPrefix=" + url.QueryEscape(subject.name)
	var all []listedVersion
	err := s.readSchemas(ctx, query+"&deleted=true", func(v listedVersion) {
		if v.Subject == subject.name {
			all = append(all, v)
		}
	})
	if err != nil || len(all) == 0 {
		return err
	}
	live := map[versionKey]bool{}
	err = s.readSchemas(ctx, query, func(v listedVersion) { live[versionKey{v.Subject, v.Version}] = true })
	if err != nil {
		return err
	}
	slices.SortFunc(all, func(a, b listedVersion) int { return cmp.Compare(a.Version, b.Version) })
	for _, v := range all {
		if err := subject.add(v.Version, v.schemaBody, !live[versionKey{v.Subject, v.Version}]); err != nil {
			return err
		}
	}
	return nil
}

func (s *Source) readVersions(ctx context.Context, subject *Subject) error {
	path := "/subjects/" + url.PathEscape(subject.name) + "/versions"
	// In this order, a version that is added meanwhile is not mistaken for a deleted one.
	all, err := list[int32](ctx, s, path+"?deleted=true")
	if err != nil {
		return err
	}
	live, err := list[int32](ctx, s, path+"?deleted=false")
	if err != nil && !errors.Is(err, errNotFound) {
		return err
	}
	for _, n := range all {
		var body schemaBody
		if err := s.get(ctx, fmt.Sprintf("%s/%d?deleted=true", path, n), &body); err != nil {
			return err
		}
		if err := subject.add(n, body, !slices.Contains(live, n)); err != nil {
			return err
		}
	}
	return nil
}

// schemaBody is a schema in a response.
type schemaBody struct {
	ID                       int32
	GUID, SchemaType, Schema string
	References               []client.SchemaReference
	Metadata, RuleSet        *json.RawMessage
}

func (s *Subject) add(number int32, body schemaBody, deleted bool) (err error) {
	v := client.SchemaVersion{Subject: s.name, Version: number, Deleted: deleted}
	v.ID, v.Type, v.Text, v.References = body.ID, cmp.Or(body.SchemaType, "AVRO"), body.Schema, body.References
	if body.Metadata != nil {
		v.Metadata = string(*body.Metadata)
	}
	if body.RuleSet != nil {
		v.RuleSet = string(*body.RuleSet)
	}
	if body.GUID != "" {
		v.GUID, err = schemaid.ParseGUID(body.GUID)
	}
	s.versions = append(s.versions, v)
	return err
}

func (s *Source) readConfig(ctx context.Context, path string, subject *Subject) error {
	var body map[string]any
	if err := s.get(ctx, path, &body); err != nil && !errors.Is(err, errNotFound) {
		return err
	}
	subject.config.Compatibility, _ = body["compatibilityLevel"].(string)
	if normalize, ok := body["normalize"].(bool); ok {
		subject.config.Normalize = &normalize
	}
	if validate, ok := body["validateFields"].(bool); ok {
		subject.config.ValidateFields = &validate
	}
	subject.config.CompatibilityPolicy, _ = body["compatibilityPolicy"].(string)
	subject.config.Alias, _ = body["alias"].(string)
	for _, key := range []string{"compatibilityGroup", "defaultMetadata", "overrideMetadata", "defaultRuleSet",
		"overrideRuleSet", "aliasForDeks", "validateRules", "validateNewSchemas"} {
		if body[key] != nil && body[key] != "" && body[key] != false {
			subject.problems = append(subject.problems, "the setting "+key+" is not supported")
		}
	}
	return nil
}

// list returns a sorted list. Some registries cut lists short and others ignore the offset, so it asks for further
// pages until one has nothing new.
func list[T cmp.Ordered](ctx context.Context, s *Source, path string) (all []T, _ error) {
	for {
		var page []T
		known := len(all)
		if err := s.get(ctx, fmt.Sprintf("%s&offset=%d", path, known), &page); err != nil {
			return nil, err
		}
		all = append(all, page...)
		slices.Sort(all)
		if all = slices.Compact(all); len(all) == known {
			return all, nil
		}
	}
}

func (s *Source) get(ctx context.Context, path string, into any) error {
	body, err := backoff.Retry(ctx, func() ([]byte, error) { return s.attempt(ctx, path) },
		backoff.WithMaxElapsedTime(s.Client.Timeout))
	if err == nil {
		err = json.Unmarshal(body, into)
	}
	if err != nil {
		return fmt.Errorf("GET %s: %w", path, err)
	}
	return nil
}

func (s *Source) attempt(ctx context.Context, path string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.URL+path, nil)
	if err != nil {
		return nil, backoff.Permanent(errors.Unwrap(err)) // without the URL, which has the password
	}
	req.Header.Set("Accept", "application/vnd.schemaregistry.v1+json, application/json")
	req.Header.Set("Confluent-Accept-Unknown-Properties", "true")
	resp, err := s.Client.Do(req)
	if err != nil {
		if s.bytesRead.Load() == 0 { // probably a wrong address or certificate
			err = backoff.Permanent(err)
		}
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, responseBytesMax+1))
	switch {
	case s.bytesRead.Add(int64(len(body))) > totalBytesMax || len(body) > responseBytesMax:
		return nil, backoff.Permanent(errors.New("the registry exceeds 64 MiB in one response, or 1 GiB in all"))
	case err != nil || resp.StatusCode == http.StatusOK:
		return body, err
	case resp.StatusCode == http.StatusNotFound:
		return nil, backoff.Permanent(errNotFound)
	}
	err = fmt.Errorf("%s: %.300s", resp.Status, strings.TrimSpace(string(body)))
	if resp.StatusCode != http.StatusTooManyRequests && resp.StatusCode < 500 {
		err = backoff.Permanent(err)
	}
	return nil, err
}
