package translate

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/catalog"
	"github.com/flotilla-log/flotilla/broker/internal/tenancy"
	"github.com/flotilla-log/flotilla/broker/metadata"
)

// translator adds the types of package api to tenancy.Translator. They are released, and so cannot translate
// themselves. Like a tenancy.Translatable, it copies slices, maps and pointers before it changes them.
type translator struct{ tenancy.Translator }

func (t *translator) acl(a *api.ACL) {
	if t.Inbound {
		*a = t.Key.QualifyACL(*a)
		return
	}
	key, local := tenancy.SplitACL(*a)
	*a, t.Foreign = local, key != t.Key
}

// list translates items and drops the foreign ones.
func list[T any](t *translator, items *[]T) {
	tenancy.TranslateEach(&t.Translator, items, func(item *T) { t.nested(item) })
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
		t.Reference(&value)
		return value
	}
	names := strings.Split(value, ",")
	for i := range names {
		names[i] = strings.TrimSpace(names[i])
		t.Reference(&names[i])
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
