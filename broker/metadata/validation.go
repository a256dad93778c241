package metadata

import (
	"errors"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/internal/module/topicrules"
)

// The topic settings of schema validation.
const (
	KeyValidation        = "confluent.key.schema.validation"
	KeyStrategy          = "confluent.key.subject.name.strategy"
	KeyValidationLevel   = "key.schema.validation.level"
	ValueValidation      = "confluent.value.schema.validation"
	ValueStrategy        = "confluent.value.subject.name.strategy"
	ValueValidationLevel = "value.schema.validation.level"
)

// The subject name strategies.
const (
	strategyPackage         = "io.confluent.kafka.serializers.subject."
	TopicNameStrategy       = strategyPackage + "TopicNameStrategy"
	RecordNameStrategy      = strategyPackage + "RecordNameStrategy"
	TopicRecordNameStrategy = strategyPackage + "TopicRecordNameStrategy"
)

const strategyDoc = "TopicNameStrategy, RecordNameStrategy or TopicRecordNameStrategy, in the Java package of the " +
	"default."

func parseStrategy(_ *TopicConfig, value string) error {
	all := []string{TopicNameStrategy, RecordNameStrategy, TopicRecordNameStrategy}
	if !slices.Contains(all, value) {
		return errors.New("it must be one of: " + strings.Join(all, ", "))
	}
	return nil
}

// matching accepts the values that match a pattern as a whole.
func matching(pattern, description string) func(*TopicConfig, string) error {
	check := topicrules.Matching(pattern, description)
	return func(_ *TopicConfig, value string) error { return check(value) }
}

var parseValidationLevel = matching("id|payload", "id or payload")
