package topics

import "github.com/flotilla-log/flotilla/broker/api"

// createBytes is the free space below which a disk may not take the metadata and the first files of a topic.
const createBytes = 256 << 10

// checkSpace refuses a new topic while this broker's disk has run out, unless a majority of the brokers has space. The
// command would otherwise wait for the metadata's log, and could take effect after its caller has given up. A disk that
// is only below the reserve takes new topics, because consumers declare queues too.
func (ts *Topics) checkSpace(name string) error {
	free, err := ts.route.Replicas().FreeBytes()
	if err != nil || free >= createBytes {
		return nil
	}
	view, withSpace := ts.cfg.View(), 0
	for id := range view.State.Brokers {
		if id != ts.route.ID && view.Alive[id] && !view.Full[id] {
			withSpace++
		}
	}
	if 2*withSpace > len(view.State.Brokers) {
		return nil
	}
	return api.Errorf(api.CodeStorageFull, "the disk is full: topic %q cannot be created (broker %d has %d bytes free)",
		name, ts.route.ID, free)
}
