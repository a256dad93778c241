package tenancy

import (
	"errors"
	"strings"

	"github.com/flotilla-log/flotilla/broker/api"
)

// Translatable is a request or a result that holds names of a tenant's objects.
type Translatable interface {
	// Translate passes each name to t. It copies slices, maps and pointers before it changes what they refer to, because
	// that belongs to the caller or to the broker.
	Translate(t *Translator)
}

// Translator rewrites one request to stored names, or one result to a tenant's names.
type Translator struct {
	Key Key
	// Inbound is true for a request.
	Inbound bool
	// User is the caller's stored name. It is set only for a request.
	User string
	// Foreign is set by a name from outside the tenant. The innermost list drops the item and clears the flag. A result
	// that leaves it set does not reach the caller.
	Foreign bool
}

// Name translates the name of an object.
func (t *Translator) Name(name *string) {
	if t.Inbound {
		*name = t.Key.Qualify(*name)
	} else if key, local := Split(*name); key == t.Key {
		*name = local
	} else if *name != "" {
		*name = ""
		t.Foreign = true
	}
}

// Reference translates a name whose holder stays visible if the name is foreign. The name is then empty.
func (t *Translator) Reference(name *string) {
	foreign := t.Foreign
	t.Name(name)
	t.Foreign = foreign
}

// Text translates the names within a text of a result.
func (t *Translator) Text(s *string) { *s = t.Key.LocalText(*s) }

// Err translates an error of a result.
func (t *Translator) Err(err *error) { *err = t.Key.LocalError(*err) }

// TranslateEach calls translate for a copy of each item, and drops the items in which t finds a foreign name. It keeps
// nil and empty apart, because nil often means "all".
func TranslateEach[T any](t *Translator, items *[]T, translate func(*T)) {
	if len(*items) == 0 {
		return
	}
	out, foreign := make([]T, 0, len(*items)), t.Foreign
	for i := range *items {
		out = append(out, (*items)[i])
		t.Foreign = false
		translate(&out[len(out)-1])
		if t.Foreign {
			out = out[:len(out)-1]
		}
	}
	*items = out
	t.Foreign = foreign
}

// TranslateList is TranslateEach for items that translate themselves.
func TranslateList[T any, P interface {
	*T
	Translatable
}](t *Translator, items *[]T) {
	TranslateEach(t, items, func(item *T) { P(item).Translate(t) })
}

// LocalText removes the tenant's prefix from the stored names in a text.
func (k Key) LocalText(s string) string {
	if !strings.Contains(s, string(k)) {
		return s
	}
	return strings.ReplaceAll(s, k.Prefix(), "")
}

// rewordable is an error type whose text front ends send to clients, so that wrapping it would not translate it.
type rewordable interface {
	error
	Reworded(text string) error
}

// LocalError returns an error with the same code and causes, and with the tenant's names.
func (k Key) LocalError(err error) error {
	if err == nil {
		return nil
	}
	text := k.LocalText(err.Error())
	if e, ok := errors.AsType[*api.Error](err); ok {
		local := *e
		local.Message, local.TP, local.Cause = text, nil, err
		if e.TP != nil && Of(e.TP.Topic) == k {
			local.TP = &api.TopicPartition{Topic: Local(e.TP.Topic), Partition: e.TP.Partition}
		}
		return &local
	}
	if text == err.Error() {
		return err
	}
	if e, ok := errors.AsType[rewordable](err); ok {
		return e.Reworded(text)
	}
	return &rewordedError{text, err}
}

type rewordedError struct {
	text  string
	cause error
}

func (e *rewordedError) Error() string { return e.text }
func (e *rewordedError) Unwrap() error { return e.cause }
