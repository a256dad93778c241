package topology

import (
	"sync"

	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/selector"
)

// restriction is what a binding requires of a message besides its routing key. The zero value requires nothing.
type restriction struct {
	// selector compiles on first use, because bindings are added while the copy is locked.
	selector      func() (*selector.Selector, error)
	noLocal       string
	argumentBytes int // what a headers exchange has to compare
}

func restrictionOf(b mq.Binding) restriction {
	r := restriction{noLocal: string(mq.Text(b.Arguments[mq.NoLocalArgument])), argumentBytes: b.Arguments.Size()}
	if value := b.Arguments[mq.SelectorArgument]; value != nil {
		text, ok := value.(string)
		if !ok {
			text = string(mq.Text(value))
		}
		r.selector = sync.OnceValues(func() (*selector.Selector, error) { return mq.ParseSelector(text) })
	}
	return r
}

// admits applies the restriction of a binding.
func (w *walk) admits(b *binding) bool {
	if j := w.message.JMS; b.noLocal != "" && j != nil && j.Origin == b.noLocal {
		return false
	}
	if b.selector == nil {
		return true
	}
	s, _ := b.selector() // AlterBinding has checked it
	matches, steps := s.MatchesWithin(w.message.Identifier, maxSteps-w.steps)
	w.steps += steps
	return matches
}

func (t *Topology) checkRestriction(b mq.Binding) error {
	s, err := mq.ParseSelector(string(mq.Text(b.Arguments[mq.SelectorArgument])))
	if err != nil || s == nil && restrictionOf(b).noLocal == "" {
		return err
	}
	if err := mq.RequireSyntax(s, t.route.Level); err != nil {
		return err
	}
	return mq.RequireJMS(t.route.Level)
}

// checkIdentifiers is only for a new binding, so that an existing subscription can be resumed during an upgrade.
func (t *Topology) checkIdentifiers(b mq.Binding) error {
	s, _ := mq.ParseSelector(string(mq.Text(b.Arguments[mq.SelectorArgument]))) // checkRestriction has accepted it
	return mq.RequireIdentifiers(s, t.route.Level)
}
