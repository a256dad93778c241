package record

import "math"

// ReadFunc reads at least one batch of a log from an offset on, if there is one. It need not return empty batches.
type ReadFunc func(from Offset) (Read, error)

// firstBatch returns the first batch between two offsets that is not empty. A transaction marker is such a batch.
func firstBatch(from, to Offset, read ReadFunc) (_ Header, found bool, _ error) {
	for from < to {
		res, err := read(from)
		if err != nil {
			return Header{}, false, err
		}
		h, err := firstNotEmpty(res)
		if err != nil || h.Count > 0 {
			return h, err == nil && h.BaseOffset < to, err
		}
		if res.Next <= from {
			break
		}
		from = res.Next
	}
	return Header{}, false, nil
}

// firstNotEmpty releases the read. It returns the zero Header if all batches are empty.
func firstNotEmpty(res Read) (Header, error) {
	if res.Release != nil {
		defer res.Release()
	}
	for _, batch := range res.Batches {
		h, err := ParseHeader(batch)
		if err != nil || h.Count > 0 {
			return h, err
		}
	}
	return Header{}, nil
}

// LastBatch returns the last batch between two offsets that is not empty. A transaction marker is such a batch. Use it
// to walk backwards: a log can only be read forwards, and compaction, mirroring and recoveries leave runs of offsets
// without records. It usually reads once, also behind one of the gaps. Another run of n offsets without records
// takes about log2(n) reads.
func (g Gaps) LastBatch(from, to Offset, read ReadFunc) (last Header, found bool, err error) {
	// There is no such batch from to on. The steps grow until one finds a batch, and then the rest is halved.
	const growth = 16
	for step := Offset(1); !found; step = min(step, math.MaxInt64/growth) * growth {
		to = min(to, g.Shift(to, -1)+1)
		if to <= from {
			return Header{}, false, nil
		}
		at := max(from, to-step)
		last, found, err = firstBatch(at, to, read)
		if err != nil {
			return Header{}, false, err
		}
		if !found {
			to = at
		}
	}
	for last.Next() < to {
		middle := last.Next() + (to-last.Next())/2
		later, ok, err := firstBatch(middle, to, read)
		switch {
		case err != nil:
			return Header{}, false, err
		case ok:
			last = later
		default:
			to = middle
		}
	}
	return last, true, nil
}
