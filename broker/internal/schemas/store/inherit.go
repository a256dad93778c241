package store

import (
	"cmp"
	"encoding/json"
	"fmt"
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

// renumber sets versionProperty in the metadata, if it is there or if always is true.
func (c *candidate) renumber(number int32, always bool) (err error) {
	metadata, properties := splitMetadata(c.def.Metadata)
	if properties[versionProperty] == nil && !always {
		return nil
	}
	properties[versionProperty] = strconv.AppendQuote(nil, strconv.Itoa(int(number)))
	c.def.Metadata, err = joinMetadata(metadata, properties)
	c.def.identify()
	return err
}

// sameMetadata reports whether a request's metadata is that of a version. Either may lack versionProperty.
func sameMetadata(sent string, v *version) bool {
	if sent == v.def.Metadata {
		return true
	}
	var texts [2]string
	for i, text := range []string{sent, v.def.Metadata} {
		metadata, properties := splitMetadata(text)
		if n := properties[versionProperty]; i == 0 && n != nil && string(n) != fmt.Sprintf(`"%d"`, v.number) {
			return false
		}
		delete(properties, versionProperty)
		texts[i], _ = joinMetadata(metadata, properties) // what was decoded can be encoded
	}
	return texts[0] == texts[1]
}

type object = map[string]json.RawMessage

// splitMetadata returns metadata and its properties. Either is empty if it is not an object.
func splitMetadata(text string) (metadata, properties object) {
	if json.Unmarshal([]byte(text), &metadata) != nil || metadata == nil {
		metadata = object{}
	}
	if json.Unmarshal(metadata["properties"], &properties) != nil || properties == nil {
		properties = object{}
	}
	return metadata, properties
}

func joinMetadata(metadata, properties object) (string, error) {
	var err error
	if metadata["properties"], err = json.Marshal(properties); len(properties) == 0 {
		delete(metadata, "properties")
	}
	text, textErr := json.Marshal(metadata)
	return string(text), cmp.Or(err, textErr)
}
