package matrix

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/sr"
)

func registryStates() []*state {
	return []*state{registryVersions(), registryIDs(), registryContexts()}
}

func avroRecord(field string) string {
	return fmt.Sprintf(`{"type":"record","name":"R","fields":[{"name":%q,"type":"int"}]}`, field)
}

func (s *session) registry() (*sr.Client, error) {
	return sr.NewClient(sr.URLs("https://"+s.addr("registry")), sr.BasicAuth(s.user, s.password),
		sr.HTTPClient(s.httpClient()))
}

// registryVersions treats a subject's versions as messages. Each is incompatible with the one before, so the subject
// must also keep its compatibility level.
func registryVersions() *state {
	const id = "registry-versions"
	read := 0
	declare := func(s *session) error {
		c, err := s.registry()
		if err != nil {
			return err
		}
		return c.SetCompatibility(s.ctx, sr.SetCompatibility{Level: sr.CompatNone}, id)[0].Err
	}
	sender := func(s *session) (sendFunc, error) {
		c, err := s.registry()
		return func(ctx context.Context, body string) error {
			_, err := c.RegisterSchema(ctx, id, sr.Schema{Schema: avroRecord(body)}, -1, -1)
			return err
		}, err
	}
	receiver := func(s *session) (receiveFunc, error) {
		c, err := s.registry()
		return func(ctx context.Context) ([]string, error) {
			version, err := c.SchemaByVersion(ctx, id, read+1)
			if err != nil {
				return nil, err
			}
			var record struct{ Fields [1]struct{ Name string } }
			err = json.Unmarshal([]byte(version.Schema.Schema), &record)
			read++
			return []string{record.Fields[0].Name}, err
		}, err
	}
	return &state{name: "versions and compatibility levels", id: id, declare: declare,
		backlog: newBacklog(sender, receiver).in(logOrder)}
}

func registryIDs() *state {
	const id = "registry-ids"
	text := avroRecord(unique())
	var schemaID int
	declare := func(s *session) error {
		c, err := s.registry()
		if err == nil {
			schemaID, err = c.RegisterSchema(s.ctx, id, sr.Schema{Schema: text}, -1, -1)
		}
		return err
	}
	check := func(s *session) error {
		c, err := s.registry()
		if err != nil {
			return err
		}
		got, err := c.SchemaByID(s.ctx, schemaID)
		return cmp.Or(err, expect("schema", got.Schema, text))
	}
	return &state{name: "schema IDs", id: id, declare: declare, check: check}
}

// registryContexts reads a subject of another context through an alias, and its schema by the ID in that context.
func registryContexts() *state {
	const id, target = "registry-contexts", ":.matrix:registry-contexts"
	text := avroRecord(unique())
	var registered struct{ ID int }
	declare := func(s *session) error {
		registry := s.rest("registry", "")
		err := registry.call(s.ctx, "POST /subjects/"+target+"/versions", fmt.Sprintf(`{"schema":%q}`, text), &registered)
		if err != nil {
			return err
		}
		return registry.call(s.ctx, "PUT /config/"+id, fmt.Sprintf(`{"alias":%q}`, target), &struct{}{})
	}
	check := func(s *session) error {
		var byAlias, byID struct{ Schema string }
		registry := s.rest("registry", "")
		err := errors.Join(registry.call(s.ctx, "GET /subjects/"+id+"/versions/1", "", &byAlias),
			registry.call(s.ctx, fmt.Sprint("GET /contexts/.matrix/schemas/ids/", registered.ID), "", &byID))
		return cmp.Or(err, expect("schema of the alias", byAlias.Schema, text), expect("schema", byID.Schema, text))
	}
	return &state{name: "contexts and aliases", id: id, declare: declare, check: check, newest: true}
}
