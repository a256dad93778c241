package schema

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// varied makes a case from three values for the %s in layout.
func varied(rule, path, layout, writer, accepted, rejected string) ruleCase {
	with := func(s string) string { return strings.Replace(layout, "%s", s, 1) }
	return ruleCase{rule, path, with(writer), with(accepted), with(rejected)}
}

// bounded makes the cases for adding a keyword and for changing it from 2.
func bounded(typ, keyword, rule, change, looser, stricter string) []ruleCase {
	layout, key := `{"type":"`+typ+`"%s}`, fmt.Sprintf(",%q:", keyword)
	if strings.HasSuffix(keyword, "Contains") {
		layout = `{` + draft2020 + `,"contains":{}%s}`
	}
	return []ruleCase{
		varied(rule+"_ADDED", "#/"+keyword, layout, "", `,"title":"t"`, key+"2"),
		varied(rule+change, "#/"+keyword, layout, key+"2", key+looser, key+stricter),
		varied(rule+change, "#/"+keyword, layout, key+"2", "", key+stricter),
	}
}

const (
	str     = `{"type":"string"}`
	num     = `{"type":"number"}`
	integer = `{"type":"integer"}`
	null    = `{"type":"null"}`

	openObject    = `{"type":"object","properties":{%s}}`
	closedObject  = `{"type":"object","properties":{%s},"additionalProperties":false}`
	partialObject = `{"type":"object","properties":{%s},"additionalProperties":` + integer + `}`
	openTuple     = `{"type":"array","items":[true%s]}`
	closedTuple   = `{"type":"array","items":[true%s],"additionalItems":false}`
	partialTuple  = `{` + draft2020 + `,"type":"array","prefixItems":[true%s],"items":` + integer + `}`
	dependent     = `{"type":"object","dependencies":{%s}}`
	draft2020     = `"$schema":"https://json-schema.org/draft/2020-12/schema"`
	propertyA     = "#/properties/a"
)

// jsonRules follows the keywords in section 6 of JSON Schema Validation, draft 7, and their successors.
var jsonRules = slices.Concat(
	bounded("number", "multipleOf", "MULTIPLE_OF", "_EXPANDED", "1", "4"),
	bounded("number", "multipleOf", "MULTIPLE_OF", "_CHANGED", "0.1", "3"),
	bounded("number", "maximum", "MAXIMUM", "_DECREASED", "3", "1"),
	bounded("number", "minimum", "MINIMUM", "_INCREASED", "1", "3"),
	bounded("number", "exclusiveMaximum", "EXCLUSIVE_MAXIMUM", "_DECREASED", "3", "1"),
	bounded("number", "exclusiveMinimum", "EXCLUSIVE_MINIMUM", "_INCREASED", "1", "3"),
	bounded("string", "maxLength", "MAX_LENGTH", "_DECREASED", "3", "1"),
	bounded("string", "minLength", "MIN_LENGTH", "_INCREASED", "1", "3"),
	bounded("array", "maxItems", "MAX_ITEMS", "_DECREASED", "3", "1"),
	bounded("array", "minItems", "MIN_ITEMS", "_INCREASED", "1", "3"),
	bounded("array", "maxContains", "MAX_CONTAINS", "_DECREASED", "3", "1"),
	bounded("array", "minContains", "MIN_CONTAINS", "_INCREASED", "1", "3"),
	bounded("object", "maxProperties", "MAX_PROPERTIES", "_DECREASED", "3", "1"),
	bounded("object", "minProperties", "MIN_PROPERTIES", "_INCREASED", "1", "3"),
	[]ruleCase{
		// 6.1: any type.
		{"TYPE_CHANGED", "#", integer, num, str},
		{"TYPE_CHANGED", "#", str, "true", "false"},
		{"TYPE_NARROWED", "#", num, `{"type":["null","number"]}`, integer},
		varied("TYPE_CHANGED", propertyA, `{"type":"object","properties":{"a":%s,"b":{"$ref":"#"}}}`,
			integer, num, str),
		varied("ENUM_ARRAY_NARROWED", "#", `{"type":"number","enum":[%s]}`, "1,2", "3,2.0,1", "1"),
		{"ENUM_ARRAY_CHANGED", "#", `{"const":1}`, `{"enum":[1,2]}`, `{"const":2}`},
		// 6.3: strings.
		varied("PATTERN_ADDED", "#/pattern", `{"type":"string"%s}`, "", `,"format":"date"`, `,"pattern":"b"`),
		varied("PATTERN_CHANGED", "#/pattern", `{"type":"string"%s}`, `,"pattern":"a"`, "", `,"pattern":"b"`),
		// 6.4: arrays.
		varied("TYPE_CHANGED", "#/items", `{"type":"array","items":%s}`, integer, num, str),
		varied("UNIQUE_ITEMS_ADDED", "#/uniqueItems", `{"type":"array"%s}`,
			"", `,"uniqueItems":false`, `,"uniqueItems":true`),
		varied("ITEM_ADDED_TO_OPEN_CONTENT_MODEL", "#/items/1", openTuple, "", ",{}", ","+str),
		varied("ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL", "#/items/1", closedTuple, ","+num, ","+num+","+str, ""),
		varied("ITEM_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", "#/items/1", partialTuple,
			"", ","+num, ","+str),
		varied("ITEM_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", "#/items/1", partialTuple,
			","+str+","+integer, ","+str, ""),
		varied("ADDITIONAL_ITEMS_REMOVED", "#/items", `{"type":"array","items":[{}],"additionalItems":%s}`,
			num, "true", "false"),
		varied("ADDITIONAL_ITEMS_NARROWED", "#/items", `{"type":"array","items":[{}],"additionalItems":%s}`,
			"true", "{}", str),
		varied("CONTAINS_ADDED", "#/contains", `{"type":"array"%s}`, `,"maxItems":1`, "", `,"contains":`+str),
		// 6.5: objects.
		varied("PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL", propertyA,
			`{`+draft2020+`,"properties":{%s},"unevaluatedProperties":false}`, `"a":{}`, `"a":{},"b":`+str, ""),
		varied("PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", propertyA, openObject, `"b":`+str, `"a":{}`, `"a":`+str),
		varied("PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL", propertyA, closedObject, `"a":{}`, `"a":{},"b":`+str, ""),
		varied("PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", propertyA, partialObject,
			"", `"a":`+num, `"a":`+str),
		varied("PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", propertyA,
			`{"type":"object","properties":{%s},"patternProperties":{"^a":`+integer+`}}`, "", `"a":`+num, `"a":`+str),
		varied("PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", propertyA, partialObject,
			`"a":`+str+`,"b":`+integer, `"a":`+str, ""),
		varied("ADDITIONAL_PROPERTIES_REMOVED", "#/additionalProperties", `{"type":"object","additionalProperties":%s}`,
			num, "true", "false"),
		varied("ADDITIONAL_PROPERTIES_NARROWED", "#/additionalProperties",
			`{"type":"object","additionalProperties":%s}`,
			integer, num, str),
		varied("REQUIRED_ATTRIBUTE_ADDED", propertyA, `{"type":"object","required":[%s]}`, `"b"`, "", `"a","b"`),
		varied("REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL", propertyA,
			`{"type":"object","additionalProperties":false%s}`, "",
			`,"required":["a"],"properties":{"a":{"default":1}}`, `,"required":["a"],"properties":{"a":{}}`),
		varied("DEPENDENCY_ARRAY_ADDED", propertyA, dependent, `"b":["a"]`, "", `"a":["b"]`),
		varied("DEPENDENCY_ARRAY_EXTENDED", propertyA, dependent, `"a":["b"]`, `"a":[]`, `"a":["b","c"]`),
		varied("DEPENDENCY_ARRAY_CHANGED", propertyA, dependent, `"a":["b"]`, "", `"a":["c"]`),
		varied("DEPENDENCY_SCHEMA_ADDED", propertyA, dependent, `"b":{"required":["a"]}`, "", `"a":{"required":["b"]}`),
		// 6.6 and 6.7: conditions and combinations.
		varied("CONDITION_CHANGED", "#/if", `{"if":%s}`, str+`,"then":false`, str+`,"then":true`, num+`,"then":false`),
		varied("NOT_TYPE_EXTENDED", "#/not", `{"not":{"enum":[%s]}}`, "1,2", "1", "1,2,3"),
		varied("PRODUCT_TYPE_EXTENDED", "#", `{"allOf":[`+num+`%s]}`,
			`,{"minimum":1}`, "", `,{"minimum":1},{"maximum":2}`),
		varied("SUM_TYPE_NARROWED", "#", `{"type":[%s]}`, `"null","string"`, `"null","string","array"`, `"string"`),
		varied("COMBINED_TYPE_SUBSCHEMAS_CHANGED", "#", `{"oneOf":[%s]}`, null+","+integer, num+","+null, null+","+str),
		varied("COMBINED_TYPE_CHANGED", "#", `{%s`+num+`,`+integer+`]}`, `"anyOf":[`, `"anyOf":[`+str+",", `"oneOf":[`),
	},
)

// The validator is the oracle: a rejected reader refuses a document of the writer, and an accepted reader refuses none.
func TestJSONVerdictsMatchValidation(t *testing.T) {
	documents := strings.Fields(`null 1 2 3 1.5 "a" "aa" "aaa" [] [1] [1,1] [1,"a"] [1,2,3]
		{} {"a":1} {"a":"a"} {"b":1} {"a":1,"b":1} {"a":1,"b":1,"c":1}`)
	for _, c := range jsonRules {
		writer := mustParse(t, JSON, c.writer)
		refuses := func(text string) bool {
			reader := mustParse(t, JSON, text)
			return slices.ContainsFunc(documents, func(d string) bool {
				return writer.Validate([]byte(d), nil) == nil && reader.Validate([]byte(d), nil) != nil
			})
		}
		if !refuses(c.rejected) || refuses(c.accepted) && !strings.Contains(c.accepted, "default") {
			t.Errorf("validation contradicts %+v", c)
		}
	}
}
