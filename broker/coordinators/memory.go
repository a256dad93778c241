package coordinators

// partitionBytesMin keeps a coordinator partition usable when there are very many.
const partitionBytesMin = 512 << 10

// PerPartition divides memory evenly among the partitions of Topic, since a broker may have a replica of each. It
// returns nil for 0 bytes, which means no limit.
func (f *Finder) PerPartition(bytes int64) func() int64 {
	if bytes == 0 {
		return nil
	}
	return func() int64 {
		partitions := 1
		if t := f.route.Metadata.Latest().Topic(Topic); t != nil {
			partitions = max(len(t.Partitions), 1)
		}
		return max(bytes/int64(partitions), partitionBytesMin)
	}
}
