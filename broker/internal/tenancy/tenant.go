package tenancy

import "github.com/flotilla-log/flotilla/broker/api"

// Tenant is a tenant's record in the metadata.
type Tenant struct {
	Name      string `json:"name"`
	Key       Key    `json:"key"`
	CreatedMs int64  `json:"created_ms"`
	// Admins are the unprefixed names of the users who need no ACLs within the tenant.
	Admins []string `json:"admins,omitempty"`
	Limits Limits   `json:"limits,omitzero"`
}

// Limits apply to a tenant across the cluster. Zero means no limit.
type Limits struct {
	Partitions            int64 `json:"partitions,omitempty"`
	StoredBytes           int64 `json:"stored_bytes,omitempty"`
	Connections           int64 `json:"connections,omitempty"`
	ProduceBytesPerSecond int64 `json:"produce_bytes_per_second,omitempty"`
	FetchBytesPerSecond   int64 `json:"fetch_bytes_per_second,omitempty"`
}

// LimitChanges sets the limits that are not nil.
type LimitChanges struct {
	Partitions            *int64 `json:"partitions,omitempty"`
	StoredBytes           *int64 `json:"stored_bytes,omitempty"`
	Connections           *int64 `json:"connections,omitempty"`
	ProduceBytesPerSecond *int64 `json:"produce_bytes_per_second,omitempty"`
	FetchBytesPerSecond   *int64 `json:"fetch_bytes_per_second,omitempty"`
}

// With returns the limits after a change.
func (l Limits) With(c LimitChanges) Limits {
	set := func(limit, to *int64) {
		if to != nil {
			*limit = *to
		}
	}
	set(&l.Partitions, c.Partitions)
	set(&l.StoredBytes, c.StoredBytes)
	set(&l.Connections, c.Connections)
	set(&l.ProduceBytesPerSecond, c.ProduceBytesPerSecond)
	set(&l.FetchBytesPerSecond, c.FetchBytesPerSecond)
	return l
}

// Check refuses negative limits. CodeInvalidRequest.
func (l Limits) Check() error {
	if min(l.Partitions, l.StoredBytes, l.Connections, l.ProduceBytesPerSecond, l.FetchBytesPerSecond) < 0 {
		return api.Errorf(api.CodeInvalidRequest, "a tenant's limit cannot be negative: use 0 for no limit")
	}
	return nil
}

// CreateRequest creates a tenant.
type CreateRequest struct {
	Name   string
	Limits Limits
	// Admin is the unprefixed name of the first administrator, if any. Credentials are that user's, and are optional.
	Admin       string
	Credentials []api.NewCredential
}

// AlterRequest changes a tenant.
type AlterRequest struct {
	Name   string
	Limits LimitChanges
	// Admin becomes an administrator, and Credentials, if any, replace that user's password.
	Admin       string
	Credentials []api.NewCredential
	// RemoveAdmin becomes an ordinary user.
	RemoveAdmin string
}

// DeleteRequest deletes a tenant with its users, ACLs and settings. Without Force, it must have no topics or queues.
type DeleteRequest struct {
	Name  string
	Force bool
}

// Target names the tenant in the audit log.
func (r CreateRequest) Target() string { return r.Name }

// Target names the tenant in the audit log.
func (r AlterRequest) Target() string { return r.Name }

// Target names the tenant in the audit log.
func (r DeleteRequest) Target() string { return r.Name }
