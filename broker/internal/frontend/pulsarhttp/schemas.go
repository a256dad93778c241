package pulsarhttp

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar/admin"
)

func onSubject(handle func(*request, *admin.Subject) (any, error)) handler {
	return func(q *request) (any, error) {
		n, err := q.name()
		if err != nil {
			return nil, err
		}
		s, err := q.admin.Subject(q.ctx, q.broker, n)
		if err != nil {
			return nil, err
		}
		return handle(q, s)
	}
}

func withSchema(handle func(*request, *admin.Subject, *admin.Schema) (any, error)) handler {
	return onSubject(func(q *request, s *admin.Subject) (any, error) {
		schema, err := q.schema()
		if err != nil {
			return nil, err
		}
		return handle(q, s, schema)
	})
}

// keyValue is the definition of a KEY_VALUE schema in this API. A primitive half is an empty string.
type keyValue struct {
	Key   json.RawMessage `json:"key"`
	Value json.RawMessage `json:"value"`
}

const primitive = `""`

func (q *request) schema() (*admin.Schema, error) {
	var body struct {
		Type, Schema string
		Properties   map[string]string
	}
	if err := q.decode(&body); err != nil {
		return nil, err
	}
	s := &admin.Schema{Type: int32(slices.Index(admin.SchemaTypes, body.Type)), Properties: body.Properties}
	if s.Type < 0 {
		return nil, fmt.Errorf("%w: unknown type %.40q", admin.ErrInvalidSchema, body.Type)
	}
	if s.Type != admin.TypeKeyValue {
		s.Data = []byte(body.Schema)
		return s, nil
	}
	var pair keyValue
	if err := json.Unmarshal([]byte(body.Schema), &pair); err != nil {
		return nil, fmt.Errorf("%w: %v", admin.ErrInvalidSchema, err)
	}
	for _, half := range [][]byte{pair.Key, pair.Value} {
		if string(half) == primitive {
			half = nil
		}
		s.Data = append(binary.BigEndian.AppendUint32(s.Data, uint32(len(half))), half...)
	}
	return s, nil
}

func schemaDocument(v admin.Version) object {
	data := v.Data
	if halves, ok := v.Halves(); ok {
		for i := range halves {
			if !json.Valid(halves[i].Data) {
				halves[i].Data = []byte(primitive)
			}
		}
		data, _ = json.Marshal(keyValue{halves[0].Data, halves[1].Data})
	}
	return object{"version": v.Number, "type": admin.SchemaTypes[v.Type], "timestamp": v.CreatedMs, "data": string(data),
		"properties": v.Properties}
}

func getSchema(q *request, s *admin.Subject) (any, error) {
	number, err := q.number("version")
	if q.PathValue("version") == "" {
		number = -1
	} else if err != nil {
		return nil, err
	}
	v, err := s.Get(q.ctx, number)
	if err != nil {
		return nil, err
	}
	return schemaDocument(v), nil
}

func listSchemas(q *request, s *admin.Subject) (any, error) {
	versions, err := s.List(q.ctx, true)
	list := []object{}
	for _, v := range versions {
		list = append(list, schemaDocument(v))
	}
	return object{"getSchemaResponses": list}, err
}

func addSchema(q *request, s *admin.Subject, schema *admin.Schema) (any, error) {
	number, err := s.Add(q.ctx, schema)
	return object{"version": object{"version": number}}, err
}

func checkSchema(q *request, s *admin.Subject, schema *admin.Schema) (any, error) {
	err := s.Check(q.ctx, schema)
	if err != nil && statusOf(err) != http.StatusConflict {
		return nil, err
	}
	result := object{"compatibility": err == nil, "schemaCompatibilityStrategy": s.Strategy}
	return jsonReply(http.StatusAccepted, result), nil
}

func findSchema(q *request, s *admin.Subject, schema *admin.Schema) (any, error) {
	number, err := s.Find(q.ctx, schema)
	return object{"version": number}, unlessNoSchema(err)
}

func deleteSchema(q *request, s *admin.Subject) (any, error) {
	number, err := s.Delete(q.ctx, q.flag("force"))
	if q.flag("force") {
		number = -1
	}
	return object{"version": number}, unlessNoSchema(err)
}

// unlessNoSchema is for calls that answer with the version -1 instead.
func unlessNoSchema(err error) error {
	if errors.Is(err, admin.ErrNoSchema) {
		return nil
	}
	return err
}
