package store

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// reservedProperty is the metadata property that lists the names which no field may have, separated by commas.
const reservedProperty = "confluent:reserved"

func reservedFields(metadata string) map[string]bool {
	_, properties := splitMetadata(metadata)
	var list string
	_ = json.Unmarshal(properties[reservedProperty], &list) // anything but a string reserves nothing
	names := map[string]bool{}
	for name := range strings.SplitSeq(list, ",") {
		names[strings.TrimSpace(name)] = true
	}
	delete(names, "")
	return names
}

// reservedViolations applies the setting validateFields: a schema must not have a reserved field, and must reserve all
// that the latest of versions reserves.
func (c *candidate) reservedViolations(versions []*version) (reasons []string) {
	if on := c.configs.Effective.ValidateFields; on == nil || !*on {
		return nil
	}
	reserved := reservedFields(c.def.Metadata)
	if len(versions) > 0 {
		latest := versions[len(versions)-1]
		for _, name := range slices.Sorted(maps.Keys(reservedFields(latest.def.Metadata))) {
			if !reserved[name] && len(reasons) < maxReasons {
				reasons = append(reasons, fmt.Sprintf("%.1000s: RESERVED_FIELD_REMOVED: version %d reserves this name, "+
					"and the new metadata does not", name, latest.number))
			}
		}
	}
	if c.parsed == nil {
		return reasons
	}
	for _, name := range c.parsed.Fields() {
		if reserved[name] && len(reasons) < maxReasons {
			reasons = append(reasons,
				fmt.Sprintf("%.1000s: FIELD_CONFLICTS_WITH_RESERVED_FIELD: the metadata reserves this name", name))
		}
	}
	return reasons
}
