package raftlog

import (
	"errors"
	"io"
)

// InspectObject calls fn for each entry of an object, whose name becomes EntryInfo.File. It reads want.SegmentBytes
// bytes, and verifies each frame and record batch before fn gets it. The error wraps ErrCorruptObject, or is one of r
// or fn.
func InspectObject(r io.Reader, name string, want ObjectInfo, fn func(EntryInfo) error) error {
	if err := want.check(); err != nil {
		return err
	}
	var stopped error // by fn
	in := &inspection{opts: InspectOptions{Verify: true}, report: &Report{}}
	in.fn = func(e EntryInfo) error {
		if !in.report.Healthy() {
			return errors.New(in.report.Damage[0].Reason)
		}
		e.File = name
		stopped = fn(e)
		return stopped
	}
	source := &sequentialReader{r: r}
	seg, err := scanObject(source, want.SegmentBytes, func(seg *segment, f frame) error {
		if seg.header.first != want.FirstIndex || seg.header.nextOffset != want.BaseOffset {
			return errOtherObject
		}
		return in.entry(seg, f)
	})
	switch {
	case stopped != nil:
		return stopped
	case source.err != nil:
		return source.err
	case err != nil:
		return corruptObject(err)
	case seg.last != want.LastIndex:
		return corruptObject(errOtherObject)
	}
	return nil
}
