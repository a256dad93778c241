package amqp

import (
	"encoding/binary"
	"sync"
)

// mediumBytes is the size of the buffers that a limited server uses without charging them.
const mediumBytes = 16 << 10

var (
	mediumBuffers = sync.Pool{New: func() any { return new(make([]byte, mediumBytes)) }}
	largeBuffers  = sync.Pool{New: func() any { return new(make([]byte, frameMax+frameOverhead)) }}
)

// input splits a stream into frames. It borrows a large buffer only while data keeps coming, so that idle connections
// are cheap.
type input struct {
	read     func([]byte) (int, error)
	unread   []byte
	small    [4 << 10]byte
	borrowed *[]byte
	from     *sync.Pool // of borrowed
	// reserve is called before a payload that needs a large buffer. If it is nil, such a buffer serves all frames.
	reserve func(size int) error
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
	if end >= mediumBytes && in.reserve != nil {
		if err := in.reserve(int(size)); err != nil {
			return frame{}, err
		}
	}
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
	switch {
	case len(in.unread) == 0:
		in.discard()
	case in.reserve == nil:
		buf = in.moveTo(&largeBuffers)
	case need <= mediumBytes:
		buf = in.moveTo(&mediumBuffers)
	default:
		buf = in.moveTo(&largeBuffers)[:need] // nothing remains that would keep the buffer after the frame
	}
	for len(in.unread) < need {
		n, err := in.read(buf[len(in.unread):])
		if in.unread = buf[:len(in.unread)+n]; err != nil && len(in.unread) < need {
			return err
		}
	}
	return nil
}

// moveTo returns a buffer of a pool that begins with the unread bytes.
func (in *input) moveTo(pool *sync.Pool) []byte {
	buf := in.borrowed
	if in.from != pool {
		buf = pool.Get().(*[]byte)
	}
	n := copy(*buf, in.unread)
	if in.from != pool {
		in.discard()
	}
	in.borrowed, in.from, in.unread = buf, pool, (*buf)[:n]
	return *buf
}

func (in *input) discard() {
	if in.borrowed != nil {
		in.from.Put(in.borrowed)
	}
	in.borrowed, in.from, in.unread = nil, nil, nil
}
