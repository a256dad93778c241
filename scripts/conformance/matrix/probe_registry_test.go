package matrix

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/sr"
)

func registryStates() []*state { return []*state{registryVersions(), registryIDs()} }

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
		backlog: newBacklog(sender, receiver)}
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
		return errors.Join(err, expect("schema", got.Schema, text))
	}
	return &state{name: "schema IDs", id: id, declare: declare, check: check}
}
