package wire

// WatchTopics asks for the topics of a namespace that match a pattern, and for later changes of them.
type WatchTopics struct {
	RequestID uint64 `pb:"1!"`
	WatcherID uint64 `pb:"2!"`
	Namespace string `pb:"3!"`
	Pattern   string `pb:"4!"`
	Hash      string `pb:"5"` // of the topics that the client knows
}

// WatchTopicsSuccess answers WatchTopics. It has no topics if the client's hash is current.
type WatchTopicsSuccess struct {
	RequestID uint64   `pb:"1!"`
	WatcherID uint64   `pb:"2!"`
	Topics    []string `pb:"3"`
	Hash      string   `pb:"4!"`
}

// WatchTopicsUpdate reports a change. Clients apply Deleted first.
type WatchTopicsUpdate struct {
	WatcherID uint64   `pb:"1!"`
	New       []string `pb:"2"`
	Deleted   []string `pb:"3"`
	Hash      string   `pb:"4!"`
}

// CloseWatcher ends a watcher.
type CloseWatcher struct {
	RequestID uint64 `pb:"1!"`
	WatcherID uint64 `pb:"2!"`
}
