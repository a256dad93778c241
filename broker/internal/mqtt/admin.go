package mqtt

import (
	"context"

	"github.com/flotilla-log/flotilla/broker/api"
	"github.com/flotilla-log/flotilla/broker/internal/ops"
)

// SessionsPerCall bounds a page of sessions, and the sessions that one call deletes.
const SessionsPerCall = 1000

// ListRequest selects sessions of the caller's tenant.
type ListRequest struct {
	// Client IDs must begin with Prefix, and sort after After.
	Prefix, After string
	// OfflineMs, if positive, is how long a session must have had no connection.
	OfflineMs int64
}

// SessionPage has sessions in the order of their client IDs.
type SessionPage struct {
	Sessions []SessionInfo
	// Next is the ListRequest.After of the following page, or empty.
	Next string
}

// SessionInfo describes the replicated part of a session.
type SessionInfo struct {
	ClientID, User                string
	Connected                     bool
	DisconnectedMs                int64
	Expiry                        uint32 // seconds
	Subscriptions, Unacknowledged int32
	Bytes                         int64
}

// DeleteRequest names sessions of the caller's tenant.
type DeleteRequest struct {
	ClientIDs []string
	// OfflineMs, if positive, spares the sessions that had a connection within this time.
	OfflineMs int64
}

// ListSessions returns one page of sessions.
func ListSessions(ctx context.Context, b api.Broker, req ListRequest) (SessionPage, error) {
	return ops.Invoke(ctx, b, OpListMQTTSessions, Operations.ListMQTTSessions, req)
}

// DeleteSessions returns the client IDs whose sessions it has deleted.
func DeleteSessions(ctx context.Context, b api.Broker, req DeleteRequest) ([]string, error) {
	return ops.Invoke(ctx, b, OpDeleteMQTTSessions, Operations.DeleteMQTTSessions, req)
}

// Usage has one broker's figures for the metrics.
type Usage struct {
	// Refusals counts the requests that a full budget has refused.
	Refusals int64
	// State is nil unless the broker is the coordinator.
	State   *StateUsage
	Bridged []BridgeUsage
}

// BridgeUsage counts the messages that had one outcome on their way to "mqtt" or to "amq.topic".
type BridgeUsage struct {
	To, Outcome string
	Messages    int64
}

// StateUsage describes the replicated state of all tenants.
type StateUsage struct {
	// Connected and Offline count sessions. Waiting counts the connections that wait for one.
	Connected, Offline, Waiting int
	Budgets                     []BudgetUsage
}

// BudgetUsage has the used parts of a tenant's budgets. At 1, new state is refused.
type BudgetUsage struct {
	Tenant             string // empty for the default tenant
	Sessions, Retained float64
}
