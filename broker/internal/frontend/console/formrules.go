package console

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/api"
)

// fieldRule says when the other fields of a form leave one without an effect.
type fieldRule struct {
	field  string
	unused func(form) bool
	reason string // continues "has no effect"
}

// fieldRules has the rule of each action that needs one.
var fieldRules = map[string]fieldRule{
	"reset-offsets": resetPositionRule,
	"reset-reader":  resetPositionRule,
	"publish-topic": {"value", func(f form) bool { return f.isChecked("null") },
		"with a null value: clear one of the two"},
	"redrive": {"allow", func(f form) bool { return f["to"] != "" },
		"with a destination, because no message returns to its source"},
	// The list always sends a mechanism, so its first entry does not count as a choice.
	"create-mirror": {"source-mechanism",
		func(f form) bool { return f["source-user"] == "" && f["source-mechanism"] != string(api.ScramSHA512) },
		"without a SASL user"},
	"promote-mirror": {"allow-state-loss", func(f form) bool { return f["mode"] != "switchover" },
		"unless the mode is a switchover"},
}

var resetPositionRule = fieldRule{"at",
	func(f form) bool { return f["to"] == "earliest" || f["to"] == "latest" || f["to"] == "skip" },
	`on this kind of reset: change "Reset to", or clear the field`}

// refuseUnused refuses a form with a value that the action would ignore.
func (a *action) refuseUnused(f form) error {
	rule, ok := fieldRules[a.Name]
	if !ok || f[rule.field] == "" || !rule.unused(f) {
		return nil
	}
	i := slices.IndexFunc(a.Fields, func(one field) bool { return one.Name == rule.field })
	return api.Errorf(api.CodeInvalidRequest, "the field %q has no effect %s", a.Fields[i].Label, rule.reason)
}

// timeNotes warns of a reset to a time that has no zone, or seems to be in the wrong unit.
func (f form) timeNotes() []string {
	if warning := timeWarning(f["at"]); f["to"] == "time" && warning != "" {
		return []string{warning + "."}
	}
	return nil
}
