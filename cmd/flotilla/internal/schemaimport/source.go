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

// Subject is what the source has under one name. The empty name holds the global configuration.
type Subject struct {
	name     string
	versions []client.SchemaVersion // ascending
	config   client.SchemaConfig
	problems []string
	skipped  bool
}

// Read loads the whole registry.
func (s *Source) Read(ctx context.Context) ([]Subject, error) {
	names, err := list[string](ctx, s, "/subjects?deleted=true")
	if err != nil {
		return nil, err
	}
	subjects := make([]Subject, len(names)+1)
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(Readers)
	for i, name := range append(names, "") {
		subjects[i].name = name
		group.Go(func() error { return s.readSubject(ctx, &subjects[i]) })
	}
	return subjects, group.Wait()
}

func (s *Source) readSubject(ctx context.Context, subject *Subject) error {
	if subject.name == "" {
		return s.readConfig(ctx, "/config", subject)
	}
	if strings.HasPrefix(subject.name, ":.") { // its IDs overlap with those of the default context
		subject.skipped, subject.problems = true, []string{"contexts are not supported"}
		return nil
	}
	escaped := url.PathEscape(subject.name)
	path := "/subjects/" + escaped + "/versions"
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
		v, err := s.readVersion(ctx, fmt.Sprintf("%s/%d?deleted=true", path, n))
		if err != nil {
			return err
		}
		v.Subject, v.Version, v.Deleted = subject.name, n, !slices.Contains(live, n)
		subject.versions = append(subject.versions, v)
	}
	var mode struct{ Mode string }
	if err := s.get(ctx, "/mode/"+escaped, &mode); err != nil && !errors.Is(err, errNotFound) {
		return err
	}
	subject.config.Mode = mode.Mode
	return s.readConfig(ctx, "/config/"+escaped, subject)
}

func (s *Source) readVersion(ctx context.Context, path string) (v client.SchemaVersion, err error) {
	var body struct {
		ID                       int32
		GUID, SchemaType, Schema string
		References               []client.SchemaReference
		Metadata, RuleSet        *json.RawMessage
	}
	if err := s.get(ctx, path, &body); err != nil {
		return v, err
	}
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
	return v, err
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
	for _, key := range []string{
		"alias", "compatibilityGroup", "defaultMetadata", "overrideMetadata", "defaultRuleSet", "overrideRuleSet",
	} {
		if body[key] != nil && body[key] != "" {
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
