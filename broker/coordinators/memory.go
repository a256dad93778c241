package coordinators

// partitionBytesMin keeps a coordinator partition usable when there are very many.
const partitionBytesMin = 512 << 10

// PerPartition divides memory evenly among the partitions of Topic, since a broker may have a replica of each. It
// returns nil for 0 bytes, which means no limit.
//
// Deprecated: The partitions share their memory. Use Hosted.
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

// Hosted returns the part of the cluster's memory for coordinators that this broker may fill: all of it, if the broker
// has a replica of each partition. Otherwise the rest is left to the partitions that it does not see, because its
// followers may have those too. Hosted returns nil for 0 bytes, which means no limit.
func (f *Finder) Hosted(bytes int64) func() int64 {
	if bytes == 0 {
		return nil
	}
	return func() int64 {
		t := f.route.Metadata.Latest().Topic(Topic)
		if t == nil {
			return bytes
		}
		var hosted int64
		for _, p := range t.Partitions {
			if p.On(f.route.ID) {
				hosted++
			}
		}
		return bytes * max(hosted, 1) / int64(len(t.Partitions))
	}
}

// ReleaseMemory takes the state of both coordinators out of the broker's pools.
func (p *Pair) ReleaseMemory() {
	p.Groups.ReleaseMemory()
	p.Transactions.ReleaseMemory()
}
