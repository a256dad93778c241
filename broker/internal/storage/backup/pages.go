package backup

import (
	"errors"
	"fmt"
)

// listPageBytes is how much of a spool one call carries.
const listPageBytes = 256 << 10

// leaderUpload is the coordinator's side of one leader's upload. From feature.BackupPages on, the lists of both
// directions travel as pages of a spool. Below that level they are in the request and the reply.
type leaderUpload struct {
	call      func(request) (reply, error)
	pageBytes int // 0: no pages
	progress  *meter
	// received takes the leader's lists. The logs of the result need it.
	received *spool
}

// run returns the leader's result once all its lists have arrived. The logs of known say what the store has, and run
// changes them.
func (u leaderUpload) run(known logs) (*uploadResult, error) {
	req, err := u.sendKnown(known)
	if err != nil {
		return nil, err
	}
	rep, err := u.call(req)
	for err == nil && rep.Upload == nil {
		before := rep
		rep, err = u.call(request{Step: stepPoll})
		u.progress.add(rep.DoneBytes-before.DoneBytes, rep.TotalBytes-before.TotalBytes)
	}
	if err == nil {
		err = u.fetchLists(rep.Upload)
	}
	if err != nil {
		return nil, err
	}
	return rep.Upload, nil
}

// sendKnown returns the request that begins the upload.
func (u leaderUpload) sendKnown(known logs) (request, error) {
	req := request{Step: stepUpload, Known: known, Paged: u.pageBytes > 0}
	if !req.Paged {
		return req, known.inMemory()
	}
	sent := &spool{dir: u.received.dir}
	defer sent.close()
	for _, l := range known {
		if err := l.moveTo(sent); err != nil {
			return req, err
		}
	}
	req.Places = known.places()
	for offset := int64(0); offset < sent.size(); offset += int64(u.pageBytes) {
		page, err := sent.page(offset, u.pageBytes)
		if err == nil {
			_, err = u.call(request{Step: stepPutPage, Offset: offset, Page: page})
		}
		if err != nil {
			return req, err
		}
	}
	return req, nil
}

func (u leaderUpload) fetchLists(result *uploadResult) error {
	for offset := int64(0); offset < result.ListBytes; offset = u.received.size() {
		rep, err := u.call(request{Step: stepGetPage, Offset: offset, PageBytes: u.pageBytes})
		if err == nil {
			err = u.received.addPage(offset, rep.Page)
		}
		if err != nil {
			return err
		}
	}
	result.Logs.attach(result.Places, u.received)
	return nil
}

// export makes the logs of a leader's result, whose lists are in a spool, ready for the reply.
func (r *uploadResult) export(s *spool, paged bool) *uploadResult {
	if paged {
		r.Places, r.ListBytes = r.Logs.places(), s.size()
		return r
	}
	if err := r.Logs.inMemory(); err != nil {
		return &uploadResult{Error: err.Error()}
	}
	return r
}

// page returns up to limit bytes from an offset on, and at most listPageBytes.
func (s *spool) page(offset int64, limit int) ([]byte, error) {
	left := s.size() - offset
	if offset < 0 || left <= 0 || limit <= 0 {
		return nil, fmt.Errorf("the lists have no page of %d bytes at %d", limit, offset)
	}
	page := make([]byte, min(left, int64(limit), listPageBytes))
	return page, s.read(page, offset)
}

// addPage appends the next page of another broker's spool.
func (s *spool) addPage(offset int64, page []byte) error {
	switch size := s.size(); {
	case len(page) == 0:
		return errors.New("a page of the lists is empty")
	case offset != size:
		return fmt.Errorf("a page of the lists begins at %d instead of %d", offset, size)
	case size+int64(len(page)) > manifestBytesMax:
		return fmt.Errorf("the lists exceed the manifest's limit of %d bytes", manifestBytesMax)
	}
	_, err := s.Write(page)
	return err
}
