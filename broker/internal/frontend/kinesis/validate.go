package kinesis

import (
	"cmp"
	"fmt"
	"math"
	"reflect"
	"regexp"
	"strings"
	"unicode/utf8"
)

// shape is a constraint of the service's API model. The members of requests name theirs in a tag: `is:"name"`. A
// member is required unless it is a pointer, or its shape is optional.
type shape struct {
	least, most int // a number's value, or else the length; unchecked if most is 0
	pattern     *regexp.Regexp
	key, member string // the shapes of a map's keys, and of the members of a map or list
	optional    bool
}

func matching(pattern string) *regexp.Regexp { return regexp.MustCompile(`^(?:` + pattern + `)$`) }

const (
	namePattern     = `[a-zA-Z0-9_.-]+`
	streamPattern   = `arn:aws[^:]*:kinesis:[^:]*:\d{12}:stream/` + namePattern
	consumerPattern = `/consumer/` + namePattern + `:\d+`
)

var shapes = map[string]shape{
	"name":         {least: 1, most: 128, pattern: matching(namePattern)},
	"streamARN":    {least: 1, most: 2048, pattern: matching(streamPattern)},
	"consumerARN":  {least: 1, most: 2048, pattern: matching(streamPattern + consumerPattern)},
	"resourceARN":  {least: 1, most: 2048, pattern: matching(streamPattern + "(" + consumerPattern + ")?")},
	"hashKey":      {least: 1, most: 39, pattern: matching(`0|[1-9]\d*`)},
	"sequence":     {least: 1, most: 129, pattern: matching(`0|[1-9]\d*`)},
	"partitionKey": {least: 1, most: 256},
	"data":         {most: putBytesMax},
	"records":      {least: 1, most: 500},
	"recordKiB":    {least: defaultRecordKiB, most: putBytesMax >> 10},
	"iterator":     {least: 1, most: 512},
	"token":        {least: 1, most: 2048},
	"limit":        {least: 1, most: readRecordsMax},
	"positive":     {least: 1, most: math.MaxInt32},
	"shardCount":   {least: 1, most: 100_000},
	"tagKey":       {least: 1, most: 128},
	"tagValue":     {most: 256},
	"tagLimit":     {least: 1, most: tagsMax},
	"tagKeys":      {least: 1, most: tagsMax, member: "tagKey"},
	"tags":         {least: 1, most: 200, key: "tagKey", member: "tagValue"},
	"firstTags":    {most: 200, key: "tagKey", member: "tagValue", optional: true},
	"metrics":      {least: 1, most: len(shardMetrics), member: "metric"},
	"metric":       {pattern: matching("ALL|" + strings.Join(shardMetrics, "|"))},
	"mode":         {pattern: matching(provisioned + "|" + onDemand)},
	"scaling":      {pattern: matching("UNIFORM_SCALING")},
	"strategy":     {pattern: matching("USER_PARTITION_KEY")},
	"position":     {pattern: matching("(AT|AFTER)_SEQUENCE_NUMBER|TRIM_HORIZON|LATEST|AT_TIMESTAMP")},
	"filter":       {pattern: matching("AFTER_SHARD_ID|AT_LATEST|(AT|FROM)_(TRIM_HORIZON|TIMESTAMP)")},
}

// unsupported is an option that must not be set, because ignoring it would do harm.
type unsupported bool

// validate returns the first violation in a request.
func validate(request reflect.Value) error { return shape{}.check("", request) }

func violation(name, format string, args ...any) error {
	return validation.errorf("1 validation error detected: Value at '%s' failed to satisfy constraint: Member must %s",
		name, fmt.Sprintf(format, args...))
}

func (s shape) check(name string, v reflect.Value) error {
	switch v = reflect.Indirect(v); v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			f := v.Type().Field(i)
			if err := shapes[f.Tag.Get("is")].check(f.Name, v.Field(i)); err != nil {
				return err
			}
		}
	case reflect.Bool:
		if v.Bool() && v.Type() == reflect.TypeFor[unsupported]() {
			return invalidArgument.errorf("%s is not supported.", name)
		}
	case reflect.Int:
		return s.checkRange(name, "value", int(v.Int()))
	case reflect.String:
		err := s.checkRange(name, "length", utf8.RuneCountInString(v.String()))
		if err == nil && s.pattern != nil && !s.pattern.MatchString(v.String()) {
			return violation(name, "satisfy regular expression pattern: %s", s.pattern)
		}
		return err
	case reflect.Slice, reflect.Map:
		return s.checkCollection(name, v)
	}
	return nil
}

func (s shape) checkCollection(name string, v reflect.Value) error {
	if v.IsNil() && !s.optional {
		return violation(name, "not be null")
	}
	if err := s.checkRange(name, "length", v.Len()); err != nil || v.Type() == reflect.TypeFor[blob]() {
		return err
	}
	for key, member := range v.Seq2() {
		if err := cmp.Or(shapes[s.key].check(name, key), shapes[s.member].check(name, member)); err != nil {
			return err
		}
	}
	return nil
}

func (s shape) checkRange(name, what string, n int) error {
	if s.most > 0 && (n < s.least || n > s.most) {
		return violation(name, "have a %s from %d to %d", what, s.least, s.most)
	}
	return nil
}
