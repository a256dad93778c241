package queue

import (
	"slices"

	"github.com/flotilla-log/flotilla/broker/wake"
)

// applied is called after each command, on the goroutine that applies.
func (t *term) applied(events []Event) {
	t.watching.Lock()
	defer t.watching.Unlock()
	for _, ev := range events {
		if ev.kind() == kindAdvance {
			continue
		}
		name := ev.group()
		if t.wakeWatchers(name); name != "" && t.agenda.begun {
			t.agenda.active.add(name)
		}
	}
	wake.Up(t.news)
}

// rewound is called when the log's time was set back.
func (t *term) rewound() {
	t.watching.Lock()
	defer t.watching.Unlock()
	for name := range t.watchers {
		t.wakeWatchers(name)
	}
	t.agenda = agenda{}
	wake.Up(t.news)
}

// notify wakes the watchers of a group, and has it tended.
func (t *term) notify(name string) {
	t.revisit(name)
	t.watching.Lock()
	defer t.watching.Unlock()
	t.wakeWatchers(name)
}

func (t *term) wakeWatchers(name string) {
	for _, ch := range t.watchers[name] {
		wake.Up(ch)
	}
}

// subscribe has a channel told of each command of a group, and of its first match.
func (t *term) subscribe(name string, ch chan<- struct{}) (cancel func()) {
	t.watching.Lock()
	defer t.watching.Unlock()
	if t.watchers == nil {
		t.watchers = map[string][]chan<- struct{}{}
	}
	t.watchers[name] = append(t.watchers[name], ch)
	return func() {
		t.watching.Lock()
		defer t.watching.Unlock()
		list := t.watchers[name]
		if i := slices.Index(list, ch); i >= 0 && len(list) == 1 {
			delete(t.watchers, name)
		} else if i >= 0 {
			t.watchers[name] = slices.Delete(list, i, i+1)
		}
	}
}
