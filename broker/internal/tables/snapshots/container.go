package snapshots

// iceberg-go has no options for the limits of its Avro reader, which bounds only single blocks and single properties.
// A small file could still fill the memory with many blocks, or with one entry that has millions of statistics. So
// iceberg-go reads each file through a container.

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/flate"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/twmb/avro"
	"github.com/twmb/avro/ocf"
)

const (
	avroMagic     = "Obj\x01"
	avroSyncBytes = 16

	headerBytesMax, headerPropertiesMax = 4 << 20, 1024
	// These sizes are those after decompression. Some programs write a whole file as one block.
	blockBytesMax, entryBytesMax = 64 << 20, 4 << 20
)

// contentLimits bound all blocks of a file together, after decompression.
type contentLimits struct{ entries, bytes int64 }

var (
	// listLimits leave room for the lists of listBytesMax that Flotilla writes.
	listLimits = contentLimits{entries: 1 << 20, bytes: 256 << 20}
	// A manifest is read one block at a time, and needs no such limits.
	manifestLimits = contentLimits{entries: math.MaxInt64, bytes: math.MaxInt64}
)

// container checks the limits of an Avro object container file, and yields the same file without compression.
type container struct {
	in           *bufio.Reader
	limits, seen contentLimits
	schema       string
	// codec is nil if the file is not compressed.
	codec ocf.Codec
	// skipper decodes no field of an entry. It is made for the first large block.
	skipper *avro.Schema

	unread io.Reader
	// err is the first error. After it, long and take read nothing.
	err error
}

// newContainer reads the header. Read reports any error.
func newContainer(in io.Reader, limits contentLimits) *container {
	c := &container{in: bufio.NewReader(in), limits: limits}
	c.unread = bytes.NewReader(c.readHeader())
	return c
}

func (c *container) close() {
	if c.codec != nil {
		_ = c.codec.Close() // It only frees memory.
	}
}

func (c *container) Read(p []byte) (int, error) {
	for c.err == nil {
		n, err := c.unread.Read(p)
		if n > 0 || err == nil {
			return n, nil
		}
		_, c.err = c.in.Peek(1) // Only here is io.EOF the regular end.
		c.readBlock()
	}
	return 0, c.err
}

func (c *container) check(err error) {
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	c.err = cmp.Or(c.err, err)
}

func (c *container) within(what string, n, limit int64) {
	if n < 0 || n > limit {
		c.check(fmt.Errorf("the file has %d %s, and the limit is %d", n, what, limit))
	}
}

func (c *container) long() int64 {
	if c.err != nil {
		return 0
	}
	n, err := binary.ReadVarint(c.in)
	c.check(err)
	return n
}

func (c *container) take(length int64) []byte {
	if c.err != nil {
		return nil
	}
	data := make([]byte, length)
	_, err := io.ReadFull(c.in, data)
	c.check(err)
	return data
}

// sized reads bytes that follow their length.
func (c *container) sized(what string, limit int64) []byte {
	length := c.long()
	c.within(what, length, limit)
	return c.take(length)
}

// readHeader returns the header without its codec.
func (c *container) readHeader() []byte {
	header := c.take(int64(len(avroMagic)))
	if string(header) != avroMagic {
		c.check(errors.New("the file is encrypted, or is no Avro file"))
	}
	properties := c.readProperties()
	c.schema = properties["avro.schema"]
	c.chooseCodec(properties["avro.codec"])
	properties["avro.codec"] = "null"
	header = binary.AppendVarint(header, int64(len(properties)))
	for key, value := range properties {
		header = append(binary.AppendVarint(header, int64(len(key))), key...)
		header = append(binary.AppendVarint(header, int64(len(value))), value...)
	}
	return append(append(header, 0), c.take(avroSyncBytes)...)
}

func (c *container) readProperties() map[string]string {
	properties := map[string]string{}
	var size int64
	for count := c.long(); count != 0; count = c.long() {
		if count < 0 { // A size follows a negative count.
			count = -count
			c.long()
		}
		for ; count > 0 && c.err == nil; count-- {
			key := c.sized("bytes in its header", headerBytesMax)
			value := c.sized("bytes in its header", headerBytesMax)
			properties[string(key)] = string(value)
			size += int64(len(key) + len(value))
			c.within("bytes in its header", size, headerBytesMax)
			c.within("properties in its header", int64(len(properties)), headerPropertiesMax)
		}
	}
	return properties
}

func (c *container) chooseCodec(name string) {
	var err error
	switch name {
	case "", "null":
	case "deflate":
		c.codec = ocf.DeflateCodec(flate.DefaultCompression)
	case "snappy":
		c.codec = ocf.SnappyCodec()
	case "zstandard":
		c.codec, err = ocf.ZstdCodec(nil, nil)
	default:
		err = fmt.Errorf("the codec %.40q is not supported", name)
	}
	c.check(err)
}

func (c *container) readBlock() {
	count := c.long()
	c.within("entries in a block", count, blockBytesMax)
	c.seen.entries += count
	c.within("entries", c.seen.entries, c.limits.entries)
	block := c.sized("bytes in a block", blockBytesMax)
	marker := c.take(avroSyncBytes)
	if c.err == nil && c.codec != nil && count > 0 {
		var err error
		block, err = c.codec.(ocf.BoundedDecompressor).DecompressBounded(block, blockBytesMax)
		if err != nil {
			c.check(fmt.Errorf("a block is corrupt, or decompresses to more than %d MiB: %w", blockBytesMax>>20, err))
		}
	}
	c.seen.bytes += int64(len(block))
	c.within("bytes after decompression", c.seen.bytes, c.limits.bytes)
	for rest, left := block, count; c.err == nil && left > 0 && len(rest) > entryBytesMax; left-- {
		after, err := c.skipEntry(rest)
		c.check(err)
		c.within("bytes in an entry", int64(len(rest)-len(after)), entryBytesMax)
		rest = after
	}
	lengths := binary.AppendVarint(binary.AppendVarint(nil, count), int64(len(block)))
	c.unread = io.MultiReader(bytes.NewReader(lengths), bytes.NewReader(block), bytes.NewReader(marker))
}

// skipEntry returns what follows the first entry.
func (c *container) skipEntry(block []byte) ([]byte, error) {
	if c.skipper == nil {
		written, err := avro.Parse(c.schema)
		if err != nil {
			return nil, err
		}
		root := written.Root()
		empty, err := (&avro.SchemaNode{Type: "record", Name: root.Name, Namespace: root.Namespace}).Schema()
		if err != nil {
			return nil, err
		}
		c.skipper, err = avro.Resolve(written, empty)
		if err != nil {
			return nil, err
		}
	}
	return c.skipper.Decode(block, new(struct{}))
}

// checkList fails for a new manifest list that could not be read again.
func checkList(data []byte) error {
	c := newContainer(bytes.NewReader(data), listLimits)
	defer c.close()
	c.within("bytes", int64(len(data)), listBytesMax)
	_, err := io.Copy(io.Discard, c)
	return err
}
