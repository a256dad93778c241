package datafile

import (
	"cmp"

	"github.com/parquet-go/parquet-go"
	parquetformat "github.com/parquet-go/parquet-go/format"
)

// deltaBlockMax is the limit of parquet-go for the values in a block of DELTA_BINARY_PACKED.
const deltaBlockMax = 1 << 16

// legacyDictionary is PLAIN_DICTIONARY. Parquet deprecates it, but parquet-mr writes it with pages of version 1.
const legacyDictionary parquetformat.Encoding = 2

func isDelta(e parquetformat.Encoding) bool {
	return e == parquetformat.DeltaBinaryPacked || e == parquetformat.DeltaLengthByteArray ||
		e == parquetformat.DeltaByteArray
}

// expandedBytes estimates the bytes to which the encoded values of a page expand. The delta encodings have counts of
// their own, which must not exceed the header's. parquet-go itself checks the counts of repeated runs.
func expandedBytes(e parquetformat.Encoding, data []byte, values int64) (int64, error) {
	size := int64(len(data))
	if size == 0 {
		return 0, nil
	}
	w := &thriftWalker{rest: data} // These encodings have the same varints.
	switch e {
	case parquetformat.RLEDictionary, legacyDictionary:
		return size * packedFactor / max(int64(data[0]), 1), nil // The first byte is the width of an index.
	case parquetformat.DeltaBinaryPacked, parquetformat.DeltaLengthByteArray:
		readDeltaHeader(w, values)
	case parquetformat.DeltaByteArray:
		// The lengths of the prefixes come first, and then those of the suffixes.
		skipDeltas(w, values)
		prefixes := data[:len(data)-len(w.rest)]
		readDeltaHeader(w, values)
		if w.err != nil {
			break
		}
		lengths, err := parquet.DeltaBinaryPacked.DecodeInt32(nil, prefixes)
		w.check(err)
		for _, length := range lengths {
			size += int64(max(length, 0))
		}
	}
	return size, w.err
}

// readDeltaHeader reads the start of integers in the encoding DELTA_BINARY_PACKED.
func readDeltaHeader(w *thriftWalker, valuesMax int64) (blockValues, miniblocks, values int64) {
	blockValues = int64(w.unsigned())
	miniblocks = int64(w.unsigned())
	values = int64(w.unsigned())
	w.signed() // the first value
	w.check(cmp.Or(within("delta-encoded values in a page", values, valuesMax),
		within("values in a block", blockValues, deltaBlockMax),
		within("miniblocks in a block", miniblocks, blockValues)))
	return blockValues, miniblocks, values
}

func skipDeltas(w *thriftWalker, valuesMax int64) {
	blockValues, miniblocks, values := readDeltaHeader(w, valuesMax)
	for left := values - 1; left > 0 && w.err == nil; {
		w.signed() // the smallest delta
		widths := w.rest
		w.skip(uint64(miniblocks))
		for i := int64(0); i < miniblocks && left > 0 && w.err == nil; i++ {
			w.skip(uint64(blockValues / miniblocks * int64(widths[i]) / 8))
			left -= blockValues / miniblocks
		}
	}
}
