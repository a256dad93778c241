package gcs

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
)

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)

	errChecksum = errors.New("the CRC32C of the data differs from that of the object")
)

// encodeCRC returns a CRC32C in the form that the API uses.
func encodeCRC(crc uint32) string {
	return base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, crc))
}

// object is the API's description of a stored object.
type object struct {
	Name       string            `json:"name"`
	Size       int64             `json:"size,string"`
	Generation string            `json:"generation"`
	CRC32C     string            `json:"crc32c"`
	Created    time.Time         `json:"timeCreated"` // unlike "updated", a lifecycle rule does not change it
	Metadata   map[string]string `json:"metadata"`
}

func (s *Store) describe(ctx context.Context, name string) (object, error) {
	var o object
	err := s.do(ctx, &request{method: http.MethodGet, path: s.objectPath(name), receive: decodeInto(&o)})
	return o, wrap(name, err)
}

// Stat implements objectstore.Store.
func (s *Store) Stat(ctx context.Context, name string) (objectstore.Info, error) {
	if err := objectstore.CheckName(name); err != nil {
		return objectstore.Info{}, err
	}
	o, err := s.describe(ctx, name)
	return objectstore.Info{Name: name, Size: o.Size, Modified: o.Created}, err
}

// download requests the stored bytes of an object. Without Accept-Encoding, Google would decompress an object that is
// marked as gzip, and ignore the range.
func (s *Store) download(ctx context.Context, name, byteRange string, receive func(*http.Response) error) error {
	header := http.Header{"Accept-Encoding": {"gzip"}}
	if byteRange != "" {
		header.Set("Range", "bytes="+byteRange)
	}
	return wrap(name, s.do(ctx, &request{method: http.MethodGet, path: "/download" + s.objectPath(name),
		query: url.Values{"alt": {"media"}}, header: header, receive: receive}))
}

// Get implements objectstore.Store. It checks the CRC32C if the range is the whole object.
func (s *Store) Get(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	if err := objectstore.CheckName(name); err != nil {
		return nil, err
	}
	if length == 0 || offset < 0 { // HTTP cannot ask for an empty range
		return s.getEmpty(ctx, name, offset, length)
	}
	byteRange := fmt.Sprintf("%d-", offset)
	if length > 0 {
		byteRange += strconv.FormatInt(offset+length-1, 10)
	}
	var resp *http.Response
	err := s.download(ctx, name, byteRange, func(r *http.Response) error {
		resp = r
		return nil
	})
	if statusOf(err) == http.StatusRequestedRangeNotSatisfiable {
		return s.getEmpty(ctx, name, offset, length)
	} else if err != nil {
		return nil, err
	}
	body, err := selectRange(name, resp, offset, length)
	if err != nil {
		_ = resp.Body.Close()
		return nil, err
	}
	return readCloser{body, resp.Body}, nil
}

type readCloser struct {
	io.Reader
	io.Closer
}

// getEmpty serves a range that is either empty or invalid.
func (s *Store) getEmpty(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	o, err := s.describe(ctx, name)
	if err != nil {
		return nil, err
	}
	if length, err = objectstore.RangeLength(name, o.Size, offset, length); err != nil {
		return nil, err
	} else if length > 0 {
		return nil, fmt.Errorf("%s: the server refused a range that the object has", name)
	}
	return http.NoBody, nil
}

// selectRange checks that a download begins at the offset, and returns a reader of the requested bytes.
func selectRange(name string, resp *http.Response, offset, length int64) (io.Reader, error) {
	first, size, err := extent(resp)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if first != offset {
		return nil, fmt.Errorf("%s: the server ignored the requested range", name)
	}
	if length, err = objectstore.RangeLength(name, size, offset, length); err != nil {
		return nil, err
	}
	body := objectstore.Exactly(resp.Body, length)
	if want := storedCRC(resp.Header); length == size && want != "" {
		return &checkedReader{r: body, left: size, want: want}, nil
	}
	return body, nil
}

// extent returns the offset at which a download begins, and the size of the whole object.
func extent(resp *http.Response) (first, size int64, err error) {
	switch {
	case resp.StatusCode == http.StatusPartialContent:
		_, err = fmt.Sscanf(resp.Header.Get("Content-Range"), "bytes %d-%d/%d", &first, new(int64), &size)
	case resp.ContentLength >= 0:
		size = resp.ContentLength
	default:
		size, err = strconv.ParseInt(resp.Header.Get("X-Goog-Stored-Content-Length"), 10, 64)
	}
	if err != nil {
		return 0, 0, errors.New("the response does not give the object's size")
	}
	return first, size, nil
}

// storedCRC returns the CRC32C of the whole object, or an empty string.
func storedCRC(header http.Header) string {
	for hash := range strings.SplitSeq(strings.Join(header.Values("X-Goog-Hash"), ","), ",") {
		if crc, ok := strings.CutPrefix(strings.TrimSpace(hash), "crc32c="); ok {
			return crc
		}
	}
	return ""
}

// checkedReader withholds the last bytes of a corrupt object, because io.ReadFull drops an error that comes with them.
type checkedReader struct {
	r    io.Reader
	left int64
	crc  uint32
	want string
}

func (c *checkedReader) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	c.crc = crc32.Update(c.crc, castagnoli, p[:n])
	c.left -= int64(n)
	if c.left == 0 && encodeCRC(c.crc) != c.want {
		return 0, errChecksum
	}
	return n, err
}

// Load implements objectstore.Store. The version is the object's generation.
func (s *Store) Load(ctx context.Context, name string) ([]byte, objectstore.Version, error) {
	if err := objectstore.CheckName(name); err != nil {
		return nil, "", err
	}
	var data []byte
	var generation string
	err := s.download(ctx, name, "", func(resp *http.Response) (err error) {
		defer resp.Body.Close()
		generation = resp.Header.Get("X-Goog-Generation")
		data, err = io.ReadAll(io.LimitReader(resp.Body, objectstore.SmallBytesMax+1))
		if err != nil || len(data) > objectstore.SmallBytesMax {
			return err
		}
		if want := storedCRC(resp.Header); want != "" && want != encodeCRC(crc32.Checksum(data, castagnoli)) {
			return errChecksum
		}
		return nil
	})
	if err != nil {
		return nil, "", err
	}
	if err := objectstore.CheckSmall(name, int64(len(data))); err != nil {
		return nil, "", err
	}
	if !isGeneration(generation) {
		return nil, "", fmt.Errorf("%s: the response does not give the object's generation", name)
	}
	return data, objectstore.Version(generation), nil
}

// List implements objectstore.Store. Google lists in the order of the names' bytes.
func (s *Store) List(ctx context.Context, prefix string) iter.Seq2[objectstore.Info, error] {
	return func(yield func(objectstore.Info, error) bool) {
		if err := objectstore.CheckPrefix(prefix); err != nil {
			yield(objectstore.Info{}, err)
			return
		}
		query := url.Values{"prefix": {s.prefix + prefix}, "maxResults": {"1000"},
			"fields": {"nextPageToken,items(name,size,timeCreated)"}}
		for {
			var page struct {
				Items         []object
				NextPageToken string
			}
			err := s.do(ctx, &request{method: http.MethodGet, path: s.bucketPath + "/o", query: query,
				receive: decodeInto(&page)})
			if err == nil && page.NextPageToken != "" && page.NextPageToken == query.Get("pageToken") {
				err = errors.New("the server repeats a page")
			}
			if err != nil {
				yield(objectstore.Info{}, fmt.Errorf("listing %s: %w", prefix, err))
				return
			}
			for _, o := range page.Items {
				info := objectstore.Info{Name: strings.TrimPrefix(o.Name, s.prefix), Size: o.Size, Modified: o.Created}
				if objectstore.CheckName(info.Name) != nil { // such as the placeholder of a folder
					continue
				}
				if !yield(info, nil) {
					return
				}
			}
			if page.NextPageToken == "" { // a page before the last one may be empty
				return
			}
			query.Set("pageToken", page.NextPageToken)
		}
	}
}
