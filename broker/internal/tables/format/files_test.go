package format

import (
	"bytes"
	"errors"
	"regexp"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
)

func TestLocations(t *testing.T) {
	for _, c := range []struct{ root, location, uri, name string }{
		{"s3://b/p", "s3://b/p/t/", "s3://b/p/t/data/x", "t/data/x"},
		{"s3://b/", "s3a://b/t", "s3n://b/t/data/a=b%20c/x", "t/data/a=b%20c/x"},
		{"file:///my lake", "file:/my lake/t", "/my lake/t/x", "t/x"},
		{"file:///", "file:///t", "file:/t/x", "t/x"},
		{"s3://b/p", "s3://b/p", "s3://b/p/x", ""},
		{"s3://b/p", "s3://b/p2/t", "s3://b/p2/t/x", ""},
		{"s3://b/p", "s3://b/p/../t", "s3://b/p/../t/x", ""},
		{"s3://b", "gs://b/t", "gs://b/t/x", ""},
		{"s3://b", "s3://b/t", "s3://b/t2/x", ""},
		{"s3://b", "s3://b/t", "s3://b/t/data/../../u/x", ""},
		{"s3://b", "s3://b/t", "s3://b/t/", ""},
	} {
		store := objectstore.NewMemory(1)
		files, err := NewFiles(store, c.root, c.location)
		if err != nil {
			if c.name != "" || !errors.Is(err, ErrOutside) {
				t.Errorf("%+v: %v", c, err)
			}
			continue
		}
		err = files.Create(t.Context(), c.uri, []byte("x"))
		if c.name != "" {
			if _, statErr := store.Stat(t.Context(), c.name); err != nil || statErr != nil {
				t.Errorf("%+v: %v, %v", c, err, statErr)
			}
			continue
		}
		_, openErr := files.Open(t.Context(), c.uri, 0, -1)
		for _, err := range []error{err, openErr, files.Delete(t.Context(), c.uri)} {
			if !errors.Is(err, ErrOutside) {
				t.Errorf("%+v: got %v", c, err)
			}
		}
	}
}

func TestListLeavesOutSiblings(t *testing.T) {
	store := objectstore.NewMemory(1)
	files, sibling := must(NewFiles(store, "s3://b", "s3a://b/t")), must(NewFiles(store, "s3://b", "s3://b/t2"))
	must(0, files.Create(t.Context(), "s3://b/t/data/x", []byte("abc")))
	must(0, sibling.Create(t.Context(), "s3://b/t2/data/y", nil))
	var got []FileInfo
	for info, err := range files.List(t.Context()) {
		got = append(got, must(info, err))
	}
	if len(got) != 1 || got[0].URI != "s3a://b/t/data/x" || got[0].Size != 3 {
		t.Fatalf("got %+v", got)
	}
}

func TestCreateMeetsItsOwnObject(t *testing.T) {
	const uri = "s3://b/t/x"
	files := must(NewFiles(objectstore.NewMemory(1), "s3://b", "s3://b/t"))
	data := bytes.Repeat([]byte("abc"), 30_000)
	for range 2 {
		must(0, files.Create(t.Context(), uri, data))
	}
	for _, other := range [][]byte{nil, data[:len(data)-1], append(bytes.Clone(data), 'x'), bytes.ToUpper(data)} {
		if err := files.Create(t.Context(), uri, other); !errors.Is(err, objectstore.ErrConflict) {
			t.Errorf("other content of %d bytes gives %v", len(other), err)
		}
	}
	if !bytes.Equal(must(ReadFile(t.Context(), files, uri, int64(len(data)))), data) {
		t.Error("the content has changed")
	}
	if _, err := ReadFile(t.Context(), files, uri, int64(len(data)-1)); err == nil {
		t.Error("ReadFile has ignored its limit")
	}
}

func TestOwnNames(t *testing.T) {
	tag := TagOf(NewUUID())
	for _, folder := range []string{"data", "metadata"} {
		uri := tag.NewURI("s3://b/t", folder, ".avro")
		if !IsOwn(uri) || uri == tag.NewURI("s3://b/t", folder, ".avro") || objectstore.CheckName(uri[5:]) != nil {
			t.Errorf("got %s", uri)
		}
		for _, other := range []string{uri + "/x", "s3://b/t/" + folder + "/" + ownMark + NewUUID()[8:] + ".avro"} {
			if IsOwn(other) {
				t.Errorf("%s counts as Flotilla's", other)
			}
		}
	}
	seaweedFS := regexp.MustCompile(`/metadata/[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\.avro$`)
	if uri := tag.NewURI("s3://b/t", "metadata", ".avro"); !seaweedFS.MatchString(uri) {
		t.Errorf("a table bucket would refuse %s", uri)
	}
}

func TestTheStoredFormatOfATag(t *testing.T) {
	const (
		uuid   = "c1b01c5d-56e0-4b13-8223-7b68cce42995"
		stored = "s3://b/t/data/flotilla-f107111a-c296-8087-a49d-0123456789ab.parquet"
	)
	tag, other := TagOf(uuid), TagOf(NewUUID())
	for _, uri := range []string{stored, tag.NewURI("s3://b/t", "metadata", ".avro")} {
		if !tag.Marks(uri) || !TagOf(strings.ToUpper(uuid)).Marks(uri) || other.Marks(uri) || !IsOwn(uri) {
			t.Errorf("%s does not belong to exactly the table %s", uri, uuid)
		}
	}
	if tag.Marks(stored+"/x") || (FileTag{}).Marks(stored) {
		t.Error("a folder has the tag, or the zero tag marks a file")
	}
}
