package cli

import (
	"cmp"
	"context"
	"io"
	"maps"
	"slices"
	"time"
)

// beforeWait bounds the request with which a command learns what it is about to change.
const beforeWait = 5 * time.Second

// Before reads what a command is about to change, so that its text output can compare. A user may be allowed to change
// what they cannot read, so a failure only makes known false. With --output json nothing is read.
func Before[T any](ctx context.Context, a *App, read func(context.Context) (T, error)) (state T, known bool) {
	if a.Output == OutputJSON {
		return state, false
	}
	ctx, cancel := context.WithTimeout(ctx, beforeWait)
	defer cancel()
	state, err := read(ctx)
	return state, err == nil
}

// Say is Emit for a command that prints nothing with --output json.
func (a *App) Say(text func(w io.Writer)) error {
	if a.Output == OutputJSON {
		return nil
	}
	return a.Emit(nil, text)
}

// WriteChanges prints the values that differ, from old to new, or that nothing changed. subject is such as "topic
// orders". If before is nil, the old values are not known, and all of after is printed.
func WriteChanges(w io.Writer, subject string, before, after map[string]string) {
	names := slices.AppendSeq(slices.Collect(maps.Keys(before)), maps.Keys(after))
	names = slices.Compact(sorted(names))
	if before != nil {
		names = slices.DeleteFunc(names, func(name string) bool { return before[name] == after[name] })
	}
	if len(names) == 0 {
		Printf(w, "nothing changed in %s\n", subject)
		return
	}
	Printf(w, "changed %s\n", subject)
	for _, name := range names {
		if before == nil {
			Printf(w, "  %s: %s\n", name, cmp.Or(after[name], "none"))
		} else {
			Printf(w, "  %s: %s -> %s\n", name, cmp.Or(before[name], "none"), cmp.Or(after[name], "none"))
		}
	}
}
