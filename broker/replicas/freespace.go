package replicas

// FreeBytes returns the free space on the disk of the replicas.
func (m *Manager) FreeBytes() (int64, error) { return m.fs().FreeBytes(m.dir) }
