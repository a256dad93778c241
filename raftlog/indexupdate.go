package raftlog

import (
	"errors"

	"github.com/flotilla-log/flotilla/proto/record/crc"
)

// The index of a large segment can have more bytes than lie between two recovery points. So a recovery point does not
// replace a large index file. It appends the new points, and overwrites the header.
//
//  1. The file gets exactly the bytes of a replacement, so every release can read it.
//  2. Of the stored points only the last can have changed, and memory has that one unmerged (sparse.thinned).
//  3. A crash between or within the two writes leaves a file whose size or CRC does not match its header. Open then
//     scans the whole segment. With a journal, the two writes are one commit, which a replay completes.
//  4. A reader that meets such a file falls back on the thin index. After a failed update, the file is replaced.

// replacedPointsMax is up to how many points a replacement writes no more pages than an update.
const replacedPointsMax = 256

// indexEnd is what an update has to know of an index file.
type indexEnd struct {
	pos     uint32 // in the segment, of the last point
	count   int    // of the points before that one
	crc     uint32 // of those
	aborted abortedSum
}

// updateIndex makes the index file describe a prefix of the active segment. The caller holds adm.
func (l *Log) updateIndex(seg *segment, prefix cut) (*indexEnd, error) {
	old := l.takeIndexEnd(seg)
	if len(prefix.points) == 0 { // a roll has just begun the segment
		return nil, l.writeIndex(seg, prefix.rec, nil, nil)
	}
	if old == nil || old.count < replacedPointsMax {
		points := l.wholeIndex(seg, prefix.points)
		_, end := indexEnd{}.extend(points, prefix.rec)
		if len(points.unmerged()) < len(points) { // the whole index is lost, so a later attempt has to replace the file
			end = nil
		}
		return end, l.writeIndex(seg, prefix.rec, points, prefix.list)
	}
	if prefix.rec.aborted != old.aborted {
		if err := writeFile(l.fs, seg.abtPath, prefix.list.encode()); err != nil {
			return nil, err
		}
	}
	kept := prefix.points.before(int64(old.pos))
	points, end := old.extend(prefix.points[len(kept):], prefix.rec)
	rec := prefix.rec
	rec.count, rec.pointsCRC = end.count+1, crc.Update(old.crc, points)
	return end, l.overwriteIndex(seg, rec, points)
}

func (l *Log) takeIndexEnd(seg *segment) *indexEnd {
	l.mu.Lock()
	defer l.mu.Unlock()
	end := seg.indexEnd
	seg.indexEnd = nil
	return end
}

// extend encodes the points that take the place of the last one, and returns the new end.
func (e indexEnd) extend(points sparse, rec indexRecord) ([]byte, *indexEnd) {
	b := make([]byte, indexPointSize*len(points))
	putPoints(b, points)
	last := len(points) - 1
	return b, &indexEnd{pos: points[last].pos, count: e.count + last, crc: crc.Update(e.crc, b[:indexPointSize*last]),
		aborted: rec.aborted}
}

// overwriteIndex writes the last points of an index, and then its header.
func (l *Log) overwriteIndex(seg *segment, rec indexRecord, points []byte) (err error) {
	f, err := l.fs.OpenFile(seg.idxPath)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if _, err := f.WriteAt(points, int64(indexHeaderSize+indexPointSize*rec.count-len(points))); err != nil {
		return err
	}
	header := make([]byte, indexHeaderSize)
	rec.putHeader(header)
	if _, err := f.WriteAt(header, 0); err != nil {
		return err
	}
	return f.Datasync()
}
