package txn

import (
	"maps"

	"github.com/flotilla-log/flotilla/broker/api"
)

// All transactions of an old client have the same epoch. So a request to end one that was stuck in the network would
// end the next one. Such a request comes by a connection that the client has given up, and the next transaction was
// begun by a newer one. A request by a newer connection is right: another process may end what this one has begun.
//
// The connections are those of this broker. Of a transaction that was begun in an earlier term, here or elsewhere, the
// coordinator knows no connection. It then takes requests only from connections that are newer than its own term,
// or on which the client is known to wait.

// noteConnection comes before a Register is queued. So an End that is queued behind it is checked against it.
func (t *term) noteConnection(ref api.TransactionRef) {
	if ref.Connection == 0 {
		return
	}
	known := false
	t.machine.view(ref.TransactionalID, func(p *producer) { known = p != nil })
	if !known { // so begunOn has no more entries than there are IDs
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.begunOn[ref.TransactionalID] = max(t.begunOn[ref.TransactionalID], ref.Connection)
}

// checkConnection is called each time that an event is queued.
func (t *term) checkConnection(ev Event) error {
	e, ends := ev.(*End)
	if !ends || e.connection == 0 || e.Raise {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	oldest, noted := t.begunOn[e.ID]
	if !noted && !e.clientWaits {
		oldest = t.firstConnection
	}
	if e.connection < oldest {
		return api.Errorf(api.CodeInvalidTransactionState, "transactional ID %q: %w", e.ID, api.ErrOldConnection)
	}
	return nil
}

// forgetConnections removes those of IDs that were forgotten.
func (t *term) forgetConnections() {
	t.machine.mu.RLock()
	defer t.machine.mu.RUnlock()
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.begunOn, func(id string, _ uint64) bool { return t.machine.producers[id] == nil })
}
