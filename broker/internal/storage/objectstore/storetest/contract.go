// Package storetest has the contract test of all object stores, and a proxy that injects faults.
package storetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/remote"
)

// multipart is a size that is uploaded in two parts.
const multipart = remote.PartBytes + 1000

// AbortsOneUpload expects that count finds one unfinished upload. After Contract, that also shows that failed
// writes have left nothing.
func AbortsOneUpload(t *testing.T, s objectstore.Aborter, count func() int) {
	for i, shift := range []time.Duration{-time.Hour, time.Hour} {
		want(t, s.AbortUploads(t.Context(), "", time.Now().Add(shift)), nil)
		if n := count(); n != 1-i {
			t.Errorf("%d uploads are left after aborting those before now + %s", n, shift)
		}
	}
}

func want(t *testing.T, err, target error) {
	t.Helper()
	if !errors.Is(err, target) {
		t.Fatalf("got error %v, want %v", err, target)
	}
}

func content(size int) []byte {
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{byte(size)}).Read(data)
	return data
}

func create(t *testing.T, s objectstore.Store, name string, data []byte) error {
	return s.Create(t.Context(), name, bytes.NewReader(data), int64(len(data)))
}

func read(t *testing.T, s objectstore.Store, name string, offset, length int) ([]byte, error) {
	body, err := s.Get(t.Context(), name, int64(offset), int64(length))
	if err != nil {
		return nil, err
	}
	defer body.Close()
	return io.ReadAll(body)
}

func list(ctx context.Context, s objectstore.Store, prefix string) (names []string, _ error) {
	for info, err := range s.List(ctx, prefix) {
		if err != nil {
			return nil, err
		}
		names = append(names, info.Name)
	}
	return names, nil
}

// Contract checks an empty store without faults.
func Contract(t *testing.T, s objectstore.Store) {
	t.Run("round trip", func(t *testing.T) { roundTrip(t, s) })
	t.Run("failed body", func(t *testing.T) { failedBody(t, s) })
	t.Run("one writer wins", func(t *testing.T) { oneWriterWins(t, s) })
	t.Run("listing", func(t *testing.T) { listing(t, s) })
	for _, name := range []string{"", "../x", "/x", "x/", "x//y", "x/../y", ".lock", "x\x00"} {
		_, err := read(t, s, name, 0, 1)
		for _, err := range []error{err, create(t, s, name, nil), s.Delete(t.Context(), name)} {
			if err == nil || !strings.Contains(err.Error(), "invalid object name") {
				t.Errorf("name %q: %v", name, err)
			}
		}
	}
}

func roundTrip(t *testing.T, s objectstore.Store) {
	for _, size := range []int{0, 1, 5000, multipart} {
		name, data := fmt.Sprint("trip/", size), content(size)
		want(t, create(t, s, name, data), nil)
		want(t, create(t, s, name, content(size+1)), objectstore.ErrConflict)
		if info, err := s.Stat(t.Context(), name); err != nil || info.Size != int64(size) || info.Modified.IsZero() {
			t.Errorf("%s: %+v, %v", name, info, err)
		}
		for _, r := range [][2]int{{0, -1}, {size / 2, -1}, {size, -1}, {size / 3, size / 2}, {0, 0}} {
			expected := data[r[0]:]
			if r[1] >= 0 {
				expected = expected[:r[1]]
			}
			if got, err := read(t, s, name, r[0], r[1]); err != nil || !bytes.Equal(got, expected) {
				t.Errorf("%s, range %v: %d bytes, %v", name, r, len(got), err)
			}
		}
		_, err := read(t, s, name, max(size-1, 0), 2)
		want(t, err, io.ErrUnexpectedEOF)
		want(t, s.Delete(t.Context(), name), nil)
		want(t, s.Delete(t.Context(), name), nil)
		_, err = read(t, s, name, 0, 1)
		want(t, err, objectstore.ErrNotFound)
	}
}

func failedBody(t *testing.T, s objectstore.Store) {
	for _, size := range []int64{10, multipart} {
		data := make([]byte, size)
		want(t, s.Create(t.Context(), "failed", bytes.NewReader(data[1:]), size), io.ErrUnexpectedEOF)
		withLastBytes := iotest.DataErrReader(io.MultiReader(bytes.NewReader(data), iotest.ErrReader(os.ErrInvalid)))
		want(t, s.Create(t.Context(), "failed", withLastBytes, size), os.ErrInvalid)
		_, err := s.Stat(t.Context(), "failed")
		want(t, err, objectstore.ErrNotFound)
	}
}

func oneWriterWins(t *testing.T, s objectstore.Store) {
	var version objectstore.Version
	for round := range byte(3) {
		var winner atomic.Int32
		var wg sync.WaitGroup
		for writer := byte(1); writer <= 6; writer++ {
			wg.Go(func() {
				err := s.Replace(t.Context(), "owner", []byte{round, writer}, version)
				if !errors.Is(err, objectstore.ErrConflict) && (err != nil || winner.Swap(int32(writer)) != 0) {
					t.Errorf("round %d: an error or a second winner: %v", round, err)
				}
			})
		}
		wg.Wait()
		data, next, err := s.Load(t.Context(), "owner")
		version = next
		if err != nil || !bytes.Equal(data, []byte{round, byte(winner.Load())}) {
			t.Fatalf("round %d: writer %d won, and the object is %v, %v", round, winner.Load(), data, err)
		}
	}
	want(t, s.Replace(t.Context(), "missing", []byte("x"), version), objectstore.ErrConflict)
}

func listing(t *testing.T, s objectstore.Store) {
	all := []string{"l/1/a", "l/1/b", "l/10/a", "l/2"}
	for _, name := range slices.Backward(all) {
		want(t, create(t, s, name, []byte("x")), nil)
	}
	for prefix, expected := range map[string][]string{"l": all, "l/1": all[:3], "l/1/": all[:2], "none/": nil} {
		if got, err := list(t.Context(), s, prefix); err != nil || !slices.Equal(got, expected) {
			t.Errorf("prefix %q: %v, %v", prefix, got, err)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := list(ctx, s, "l/")
	want(t, err, context.Canceled)
}

// UnderFaults checks that a fault is never taken for a result: a short body, a short listing or a missing object.
// It leaves the injector in an outage.
func UnderFaults(t *testing.T, s objectstore.Store, in *objectstore.Injector) {
	in.SetFaults(objectstore.Faults{Unavailable: .15, Truncate: .2, LoseResponse: .2, Delay: .2,
		DelayMax: time.Second / 50})
	failures := 0
	retry := func(try func(first bool) error) {
		for err := try(true); err != nil; err = try(false) {
			failures++
			if failures > 200 || errors.Is(err, objectstore.ErrNotFound) || errors.Is(err, objectstore.ErrConflict) {
				t.Fatal(err)
			}
		}
	}
	for i, size := range append(slices.Repeat([]int{50_000}, 15), multipart) {
		name, data := fmt.Sprint("faults/", i), content(size+i)
		retry(func(first bool) error {
			if err := create(t, s, name, data); first || !errors.Is(err, objectstore.ErrConflict) {
				return err
			}
			return nil
		})
		retry(func(bool) error {
			got, err := read(t, s, name, 7, -1)
			if err == nil && !bytes.Equal(got, data[7:]) {
				t.Errorf("%s differs", name)
			}
			return err
		})
		retry(func(bool) error {
			names, err := list(t.Context(), s, "faults/")
			if err == nil && len(names) != i+1 {
				t.Errorf("listed %d of %d objects", len(names), i+1)
			}
			return err
		})
	}
	in.SetDown(true)
	if s.Delete(t.Context(), "faults/0") == nil || failures == 0 {
		t.Errorf("the faults had no effect: %d failures", failures)
	}
}
