package columns

import (
	"slices"

	"github.com/apache/iceberg-go"
)

// keyIDField is the field of the struct flotilla in which an upsert table has the results of package keyid.
const keyIDField = "key_id"

// UpsertBase is Base for an upsert table.
func UpsertBase() *iceberg.Schema {
	base := Base()
	record := base.Field(0)
	fields := slices.Clip(record.Type.(*iceberg.StructType).FieldList)
	id := iceberg.NestedField{ID: base.HighestFieldID() + 1, Name: keyIDField, Type: iceberg.PrimitiveTypes.Binary}
	record.Type = &iceberg.StructType{FieldList: append(fields, id)}
	return iceberg.NewSchema(0, record)
}

// KeyID returns the field ID of flotilla.key_id, or 0 if the table lacks that column.
func KeyID(s *iceberg.Schema) int {
	for _, column := range s.Fields() {
		record, ok := column.Type.(*iceberg.StructType)
		if !ok || column.Name != RecordColumn {
			continue
		}
		for _, f := range record.FieldList {
			if f.Name == keyIDField && f.Type.Equals(iceberg.PrimitiveTypes.Binary) {
				return f.ID
			}
		}
	}
	return 0
}
