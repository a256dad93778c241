package translate

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// translator rewrites one request to stored names, or one result to a tenant's names. It copies slices, maps and
// pointers before it changes them, because they belong to the caller or to the broker.
type translator struct {
	key     tenancy.Key
	inbound bool
	user    string // the caller's stored name, for requests
	// foreign is set by a name from outside the tenant. The innermost list drops the item and clears the flag.
	foreign bool
}

func (t *translator) name(name *string) {
	if t.inbound {
		*name = t.key.Qualify(*name)
	} else if key, local := tenancy.Split(*name); key == t.key {
		*name = local
	} else if *name != "" {
		*name, t.foreign = "", true
	}
}

// reference translates a name whose holder stays visible if the name is foreign. The name is then empty.
func (t *translator) reference(name *string) {
	foreign := t.foreign
	t.name(name)
	t.foreign = foreign
}

func (t *translator) text(s *string) { *s = localText(t.key, *s) }

func (t *translator) err(err *error) { *err = localError(t.key, *err) }

func (t *translator) acl(a *api.ACL) {
	if t.inbound {
		*a = t.key.QualifyACL(*a)
		return
	}
	key, local := tenancy.SplitACL(*a)
	*a, t.foreign = local, key != t.key
}

// list translates items and drops the foreign ones. It keeps nil and empty apart, because nil often means "all".
func list[T any](t *translator, items *[]T) {
	if len(*items) == 0 {
		return
	}
	out, foreign := make([]T, 0, len(*items)), t.foreign
	for i := range *items {
		out, t.foreign = append(out, (*items)[i]), false
		if t.nested(&out[len(out)-1]); t.foreign {
			out = out[:len(out)-1]
		}
	}
	*items, t.foreign = out, foreign
}

func pointer[T any](t *translator, p **T) {
	if *p != nil {
		*p = new(**p)
		t.nested(*p)
	}
}

func (t *translator) nested(v any) {
	if !t.value(v) {
		panic(fmt.Sprintf("tenant: no translation for %T", v))
	}
}

// namingSettings are the settings of topics and groups whose values begin with a name, or are a list of names.
var namingSettings = []string{metadata.DeadLetterTopic, metadata.ShareDeadLetter, metadata.SubscriptionsOnly,
	api.SubscriptionTopic, catalog.RetentionExtension}

func (t *translator) setting(key, value string) string {
	if key != metadata.SubscriptionsOnly {
		t.reference(&value)
		return value
	}
	names := strings.Split(value, ",")
	for i := range names {
		names[i] = strings.TrimSpace(names[i])
		t.reference(&names[i])
	}
	return strings.Join(names, ",")
}

func (t *translator) settings(settings *map[string]string) {
	*settings = maps.Clone(*settings)
	for _, key := range namingSettings {
		if value := (*settings)[key]; value != "" {
			(*settings)[key] = t.setting(key, value)
		}
	}
}

func (t *translator) describedSetting(key string, value *string, synonyms *[]api.ConfigValue) {
	if !slices.Contains(namingSettings, key) {
		return
	}
	*value, *synonyms = t.setting(key, *value), slices.Clone(*synonyms)
	for i, s := range *synonyms {
		(*synonyms)[i].Value = t.setting(key, s.Value)
	}
}

func localText(key tenancy.Key, s string) string {
	if !strings.Contains(s, string(key)) {
		return s
	}
	return strings.ReplaceAll(s, key.Prefix(), "")
}

// localError returns an error with the same code and causes, and with the tenant's names.
func localError(key tenancy.Key, err error) error {
	if err == nil {
		return nil
	}
	text := localText(key, err.Error())
	if e, ok := errors.AsType[*api.Error](err); ok {
		local := *e
		local.Message, local.TP, local.Cause = text, nil, err
		if e.TP != nil && tenancy.Of(e.TP.Topic) == key {
			local.TP = &api.TopicPartition{Topic: tenancy.Local(e.TP.Topic), Partition: e.TP.Partition}
		}
		return &local
	}
	if text == err.Error() {
		return err
	}
	if refusal := mq.RefusalOf(err); refusal != 0 {
		return &mq.Error{Refusal: refusal, Text: text}
	}
	return &rewordedError{text, err}
}

type rewordedError struct {
	text  string
	cause error
}

func (e *rewordedError) Error() string { return e.text }
func (e *rewordedError) Unwrap() error { return e.cause }
