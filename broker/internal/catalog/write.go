package catalog

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/proto/feature"
)

const (
	nameBytesMax = 1024
	writesMax    = 1000 // per request

	// The state machine applies these two, so changing one needs a feature level.
	totalBytesMax       = 64 << 20
	objectOverheadBytes = 256
)

// Write is a write as the metadata log stores it.
type Write struct {
	api.ObjectWrite
	// CountMax is the proposer's Kind.CountMax, so that releases with different limits apply the write alike.
	CountMax int `json:"count_max"`
}

// Writes converts the writes of a request.
func Writes(requested []api.ObjectWrite) (out []Write) {
	for _, r := range requested {
		w := Write{ObjectWrite: r}
		if k := kinds[r.Kind]; k != nil {
			w.CountMax = k.countMax
		}
		out = append(out, w)
	}
	return out
}

// Check validates writes before they are proposed. Errors: CodeInvalidRequest, or CodePolicyViolation if the feature
// level is too low.
func Check(level feature.Level, scope Scope, writes []Write) error {
	if len(writes) > writesMax {
		return api.Errorf(api.CodeInvalidRequest, "a request can write at most %d catalog objects", writesMax)
	}
	for _, w := range writes {
		k := kinds[w.Kind]
		if k == nil || k.scope != scope {
			return api.Errorf(api.CodeInvalidRequest, "a %s has no catalog objects of kind %.100q", scope, w.Kind)
		}
		if level < k.since {
			return api.Errorf(api.CodePolicyViolation, "%s objects are available once all brokers are upgraded", w.Kind)
		}
		if err := k.check(w); err != nil {
			return api.Errorf(api.CodeInvalidRequest, "%s %.100q: %v", w.Kind, w.Name, err)
		}
	}
	return nil
}

func (k *kind) check(w Write) error {
	switch {
	case viewOf(w.Kind) != nil:
		return errors.New("this kind is written through its settings")
	case len(w.Name) > nameBytesMax || !utf8.ValidString(w.Name):
		return fmt.Errorf("the name must be text of up to %d bytes", nameBytesMax)
	case len(w.Value) == 0:
		return nil
	case len(w.Value) > k.bytesMax || w.Value[0] != '{' || !json.Valid(w.Value):
		return fmt.Errorf("the value must be a JSON object of up to %d bytes", k.bytesMax)
	}
	return k.validate(w.Value)
}

// Apply returns the catalog after all writes, in order. Errors: those of api.ObjectWrite.IfVersion, or
// CodePolicyViolation at a limit. Writes that do not grow the catalog pass even if it is above a limit.
func (c Catalog) Apply(owner Owner, version uint64, writes []Write) (Catalog, error) {
	list := slices.Clone(c.Of(owner))
	for _, w := range writes {
		if err := list.admit(w); err != nil {
			return c, err
		}
		list = list.put(Object{Owner: owner, Kind: w.Kind, Name: w.Name, Version: version, Value: w.Value})
	}
	next := c.with(owner, list)
	if next.bytes > max(totalBytesMax, c.bytes) {
		return c, api.Errorf(api.CodePolicyViolation, "the catalog is full: it holds at most %d MiB", totalBytesMax>>20)
	}
	return next, nil
}

func (list Objects) admit(w Write) error {
	version := list.get(w.Kind, w.Name).Version
	switch {
	case viewOf(w.Kind) != nil: // the object would disagree with the settings
		return api.Errorf(api.CodeInvalidRequest, "%s is written through its settings", w.Kind)
	case w.IfVersion != nil && *w.IfVersion == 0 && version != 0:
		return api.Errorf(api.CodeDuplicateResource, "%s %q already exists", w.Kind, w.Name)
	case w.IfVersion != nil && *w.IfVersion != version:
		return api.Errorf(api.CodeControllerNotAvailable, "%s %q was changed concurrently: try again", w.Kind, w.Name)
	case version == 0 && len(w.Value) > 0 && len(list.ofKind(w.Kind)) >= w.CountMax:
		return api.Errorf(api.CodePolicyViolation, "%s %q: at most %d are allowed", w.Kind, w.Name, w.CountMax)
	}
	return nil
}
