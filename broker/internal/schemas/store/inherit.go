package store

import (
	"cmp"
	"encoding/json"
	"strconv"

	"github.com/flotilla-log/flotilla/broker/internal/schemas"
)

// A new version inherits the metadata and the rules of the subject's latest version unless it has its own, as in
// Confluent's registry. Serializers send neither, so a new field would otherwise end a rule that masks another field.
// An empty object removes them. Imported versions are stored as they are.

// versionProperty is the metadata property in which Confluent's registry repeats the version number.
const versionProperty = "confluent:version"

// withLatestText completes a registration that has only metadata or rules with the schema of the latest version.
func (r *request) withLatestText(req schemas.RegisterRequest) (schemas.Schema, error) {
	in := req.Schema
	if !req.ReusesText() {
		return in, nil
	}
	err := r.read(func(s *space) error {
		live := s.subjects[req.Subject].visible(false)
		if len(live) == 0 || s.configs(req.Subject).Effective.Mode == schemas.Import {
			return nil
		}
		latest := live[len(live)-1].def
		in.Type, in.Text, in.References = latest.Type, latest.Text, latest.References
		return nil
	})
	return in, err
}

// inherit fills in what the request, whose schema is sent, has left out.
func (c *candidate) inherit(sent schemas.Schema) {
	live := c.subject.visible(false)
	if len(live) == 0 || c.configs.Effective.Mode == schemas.Import {
		return
	}
	latest := live[len(live)-1].def
	if sent.Metadata == "" {
		c.def.Metadata = latest.Metadata
	}
	if sent.RuleSet == "" {
		c.def.RuleSet = latest.RuleSet
	}
	c.def.identify()
}

// renumber updates versionProperty in inherited metadata, if it is there.
func (c *candidate) renumber(number int32) error {
	var metadata, properties map[string]json.RawMessage
	if json.Unmarshal([]byte(c.def.Metadata), &metadata) != nil ||
		json.Unmarshal(metadata["properties"], &properties) != nil || properties[versionProperty] == nil {
		return nil
	}
	properties[versionProperty] = strconv.AppendQuote(nil, strconv.Itoa(int(number)))
	var err error
	metadata["properties"], err = json.Marshal(properties)
	text, textErr := json.Marshal(metadata)
	c.def.Metadata = string(text)
	c.def.identify()
	return cmp.Or(err, textErr)
}
