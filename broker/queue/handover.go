package queue

import "slices"

// handover gives keys to workers while one Take is applied.
//
// The leader has chosen the messages by an earlier state. Since then, a worker whose lock had ended may have extended
// it, or released its message with a delay. So only the state machine can tell whose turn it is.
type handover struct {
	g    *group
	rule KeyRule
	at   int64
	// passed has the keys of which the Take has given out something: how many of their open messages it has come past.
	passed map[key]int
}

// admit says whether a free message is given out now.
func (h *handover) admit(m *message) bool {
	if h.rule == NoRule || m.key == 0 {
		return true
	}
	list, passed := h.g.keys[m.key], h.passed[m.key]
	if h.rule == OneWorker && passed == 0 && slices.ContainsFunc(list, h.held) {
		return false
	}
	i, _ := among(list, m)
	if i < passed || i >= len(h.g.inFront(m.key)) || slices.ContainsFunc(list[passed:i], h.toDo) {
		return false
	}
	if h.passed == nil {
		h.passed = map[key]int{}
	}
	h.passed[m.key] = i + 1
	return true
}

func (h *handover) held(m *message) bool { return m.held(h.at) }

// toDo says that a worker has a message or will get it, so that those behind it have to wait.
func (h *handover) toDo(m *message) bool { return h.held(m) || !m.finished() && !m.expired(h.at) }

// end takes the keys from the workers that had them before. Else such a worker could extend the lock of a message that
// was not given out again, and would have the key together with its new worker.
func (h *handover) end() {
	for k := range h.passed {
		for _, m := range h.g.keys[k] {
			if m.turn != 0 && !h.held(m) && !m.finished() {
				m.turn = nextTurn(m.turn)
			}
		}
	}
}
