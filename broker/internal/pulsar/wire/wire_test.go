package wire

import (
	"bytes"
	"compress/zlib"
	"encoding/hex"
	"errors"
	"reflect"
	"testing"

	"github.com/klauspost/compress/snappy"
	"github.com/pierrec/lz4/v4"

	"github.com/flotilla-log/flotilla/broker/internal/testkit/testvalue"
	"github.com/flotilla-log/flotilla/proto/record"
)

func TestKnownFrame(t *testing.T) {
	// An Ack with a packed ack set and an unknown field.
	b, _ := hex.DecodeString("00000014" + "080a5210" + "08071001" + "1a08080110052a020304" + "7801")
	want := &Ack{ConsumerID: 7, Cumulative: true, IDs: []MessageID{{Ledger: 1, Entry: 5, AckSet: []int64{3, 4}}}}
	if got, _, err := Decode(b); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
	if got := hex.EncodeToString(Append(nil, &Ping{})); got != "00000009000000050812920100" {
		t.Errorf("a ping is %s", got)
	}
	want.IDs[0].AckSet = make([]int64, ElementsMax)
	if _, _, err := Decode(Append(nil, want)[4:]); !errors.Is(err, ErrMalformed) {
		t.Errorf("too many elements: %v", err)
	}
}

func TestDecompress(t *testing.T) {
	plain := bytes.Repeat([]byte("pulsar"), 100)
	block := make([]byte, len(plain))
	n, _ := lz4.CompressBlock(plain, block, nil)
	var flushed bytes.Buffer
	w := zlib.NewWriter(&flushed)
	_, _ = w.Write(plain)
	_ = w.Flush()
	frame, _ := record.Compress(record.Zstd, plain)
	for c, b := range map[Compression][]byte{
		LZ4: block[:n], Zlib: flushed.Bytes(), Zstd: frame, Snappy: snappy.Encode(nil, plain),
	} {
		for size := len(plain) - 1; size <= len(plain)+1; size++ {
			got, err := c.Decompress(b, size)
			if (err == nil) != (size == len(plain)) || err == nil && !bytes.Equal(got, plain) {
				t.Errorf("codec %d, size %d: %d bytes, %v", c, size, len(got), err)
			}
		}
	}
}

func FuzzDecode(f *testing.F) {
	for _, t := range commands {
		command := reflect.New(t).Interface()
		f.Add(Append(nil, command)[4:])
		testvalue.Fill(command)
		f.Add(Append(nil, command)[4:])
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		command, _, err := Decode(b)
		if err != nil {
			return
		}
		encoded := Append(nil, command)
		if again, _, err := Decode(encoded[4:]); err != nil || !bytes.Equal(Append(nil, again), encoded) {
			t.Fatalf("%+v became %+v, %v", command, again, err)
		}
	})
}
