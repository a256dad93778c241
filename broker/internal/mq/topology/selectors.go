package topology

import (
	"github.com/flotilla-log/flotilla/broker/internal/mq"
	"github.com/flotilla-log/flotilla/broker/internal/mq/selector"
)

// restriction is what a binding requires of a message besides its routing key. The zero value requires nothing.
type restriction struct {
	selector *selector.Selector
	noLocal  string
}

func restrictionOf(b mq.Binding) (restriction, error) {
	s, err := mq.ParseSelector(string(mq.Text(b.Arguments[mq.SelectorArgument])))
	return restriction{s, string(mq.Text(b.Arguments[mq.NoLocalArgument]))}, err
}

func (r *restriction) admits(m *mq.Message) bool {
	local := r.noLocal != "" && m.JMS != nil && m.JMS.Origin == r.noLocal
	return !local && (r.selector == nil || r.selector.Matches(m.Identifier))
}

func (t *Topology) checkRestriction(b mq.Binding) error {
	if r, err := restrictionOf(b); err != nil || r == (restriction{}) {
		return err
	}
	return mq.RequireJMS(t.route.Level)
}
