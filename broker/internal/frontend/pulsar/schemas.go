package pulsar

import (
	"context"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/flotilla-log/flotilla/broker/internal/pulsar/admin"
	"github.com/flotilla-log/flotilla/broker/internal/pulsar/wire"
)

func mapOf(properties []wire.Property) map[string]string {
	if len(properties) == 0 {
		return nil
	}
	m := map[string]string{}
	for _, p := range properties {
		m[p.Key] = string(p.Value)
	}
	return m
}

func schemaOf(s *wire.Schema) *admin.Schema {
	if s == nil || s.Type == wire.AutoConsume || s.Type < 0 {
		return nil
	}
	return &admin.Schema{Name: s.Name, Type: s.Type, Data: s.Data, Properties: mapOf(s.Properties)}
}

func versionBytes(version int64) []byte {
	if version < 0 {
		return []byte{}
	}
	return binary.BigEndian.AppendUint64(nil, uint64(version))
}

func (c *conn) addSchema(ctx context.Context, r *wire.AddSchema) (any, error) {
	t, err := c.resolve(ctx, r.Topic, false)
	if err != nil {
		return nil, err
	}
	version, err := c.server.admin.AddSchema(ctx, t.broker, t.name, schemaOf(&r.Schema))
	return &wire.AddSchemaResponse{RequestID: r.RequestID, Version: versionBytes(version)}, err
}

func (c *conn) getSchema(ctx context.Context, r *wire.GetSchema) (any, error) {
	t, err := c.parse(ctx, r.Topic)
	version := int64(-1)
	switch {
	case err != nil:
		return nil, err
	case len(r.Version) == 8:
		version = int64(binary.BigEndian.Uint64(r.Version))
	case r.Version != nil:
		return nil, refuse(wire.IncompatibleSchema, "a schema version must have 8 bytes")
	}
	s, version, err := c.server.admin.Schema(ctx, t.broker, t.name, version)
	if err != nil {
		return nil, err
	}
	out := &wire.Schema{Name: s.Name, Type: s.Type, Data: s.Data}
	for _, key := range slices.Sorted(maps.Keys(s.Properties)) {
		out.Properties = append(out.Properties, wire.Property{Key: key, Value: []byte(s.Properties[key])})
	}
	return &wire.GetSchemaResponse{RequestID: r.RequestID, Schema: out, Version: versionBytes(version)}, nil
}
