package amqp

import (
	"encoding/binary"
	"sync"
)

type largeBuffer [frameMax + frameOverhead]byte

var largeBuffers = sync.Pool{New: func() any { return new(largeBuffer) }}

// input splits a stream into frames. It borrows a large buffer only while data keeps coming, so that idle connections
// are cheap.
type input struct {
	read   func([]byte) (int, error)
	unread []byte
	small  [4 << 10]byte
	large  *largeBuffer
}

// next returns a frame whose payload is at most limit bytes. It may be called again after a timeout.
func (in *input) next(limit int) (frame, error) {
	if err := in.fill(framePrefix); err != nil {
		return frame{}, err
	}
	size := binary.BigEndian.Uint32(in.unread[3:])
	if size > uint32(limit) {
		return frame{}, frameError.errorf("frame_too_large: %d bytes, and frame_max is %d", size, limit)
	}
	end := framePrefix + int(size)
	if err := in.fill(end + 1); err != nil {
		return frame{}, err
	}
	b := in.unread
	if b[end] != frameEnd {
		return frame{}, frameError.errorf("invalid_frame_end_marker: %d", b[end])
	}
	in.unread = b[end+1:]
	return frame{kind: b[0], channel: binary.BigEndian.Uint16(b[1:]), payload: b[framePrefix:end]}, nil
}

func (in *input) fill(need int) error {
	if len(in.unread) >= need {
		return nil
	}
	buf := in.small[:]
	if len(in.unread) == 0 {
		in.discard()
	} else {
		if in.large == nil {
			in.large = largeBuffers.Get().(*largeBuffer)
		}
		buf = in.large[:]
	}
	in.unread = buf[:copy(buf, in.unread)]
	for len(in.unread) < need {
		n, err := in.read(buf[len(in.unread):])
		if in.unread = buf[:len(in.unread)+n]; err != nil && len(in.unread) < need {
			return err
		}
	}
	return nil
}

func (in *input) discard() {
	if in.large != nil {
		largeBuffers.Put(in.large)
	}
	in.large, in.unread = nil, nil
}
