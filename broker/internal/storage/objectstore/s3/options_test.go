package s3

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore"
	"github.com/flotilla-log/flotilla/broker/internal/storage/objectstore/remote"
)

func TestKeyAndClassAreSentWhereS3TakesThem(t *testing.T) {
	requests := make(chan string, 100)
	s, _ := serve(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		line := r.Method
		for _, name := range []string{"X-Amz-Server-Side-Encryption", "X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id",
			"X-Amz-Storage-Class", "If-None-Match", "If-Match"} {
			line += " " + r.Header.Get(name)
		}
		requests <- strings.Join(strings.Fields(line), " ")
		w.Header().Set("ETag", `"no-md5"`)
		if r.Method == http.MethodPost {
			root := map[bool]string{true: "Initiate", false: "Complete"}[r.URL.Query().Has("uploads")]
			fmt.Fprintf(w, "<%sMultipartUploadResult><Bucket>b</Bucket><UploadId>1</UploadId></%[1]sMultipartUploadResult>",
				root)
		}
	})
	s.options.KMSKey, s.options.StorageClass = "key", "STANDARD_IA"
	expect := func(err error, want ...string) {
		t.Helper()
		var got []string
		for len(requests) > 0 {
			got = append(got, <-requests)
		}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("got %q, %v, want %q", got, err, want)
		}
	}
	create := func(size int64) error { return s.Create(t.Context(), "x", bytes.NewReader(make([]byte, size)), size) }
	expect(create(remote.ClassBytesMin-1), "PUT aws:kms key *")
	expect(create(remote.ClassBytesMin), "PUT aws:kms key STANDARD_IA *")
	expect(create(partBytes+1), "POST aws:kms key STANDARD_IA", "PUT", "PUT", "POST *")
	_, version, err := s.Load(t.Context(), "x")
	expect(err, "GET")
	expect(s.Replace(t.Context(), "x", make([]byte, remote.ClassBytesMin), version), "HEAD", `PUT aws:kms key "no-md5"`)

	if got := s.Permissions(objectstore.OpGet); !slices.Equal(got, []string{"s3:GetObject", "kms:Decrypt"}) {
		t.Errorf("permissions to read: %v", got)
	}
}

func TestStorageClasses(t *testing.T) {
	for class, want := range map[string][2]bool{ // on Amazon S3, and on another server
		"": {true, true}, "GLACIER_IR": {true, true}, "COLD": {false, true},
		"GLACIER": {false, false}, "deep_archive": {false, false}, "a\nb": {false, false},
	} {
		for i, amazon := range []bool{true, false} {
			if err := checkClass(class, amazon); (err == nil) != want[i] {
				t.Errorf("%q, on Amazon S3 %t: %v", class, amazon, err)
			}
		}
	}
}

func TestGoogleIsReadOnly(t *testing.T) {
	for host, want := range map[string]bool{"storage.googleapis.com": true, "Storage.Googleapis.com.": true,
		"storage.europe-west3.rep.googleapis.com": true, "googleapis.com.invalid": false} {
		if isGoogle(host) != want {
			t.Errorf("%s: want %t", host, want)
		}
	}
	s, _ := serve(t, func(_ http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			t.Errorf("sent a %s", r.Method)
		}
	})
	s.google = true
	if err := s.Replace(t.Context(), "x", nil, ""); !errors.Is(err, errGoogle) {
		t.Error(err)
	}
	if _, _, err := s.Load(t.Context(), "x"); err != nil {
		t.Error(err)
	}
}

func TestVersioning(t *testing.T) {
	for _, c := range []struct {
		code   int
		status string
		want   objectstore.Versioning
	}{
		{200, "Enabled", objectstore.Versioning{Known: true, Versions: true}},
		{200, "Suspended", objectstore.Versioning{Known: true}},
		{200, "", objectstore.Versioning{Known: true}},
		{code: 403}, {code: 501}, {code: 404},
	} {
		s, _ := serve(t, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(c.code)
			fmt.Fprintf(w, "<VersioningConfiguration><Status>%s</Status></VersioningConfiguration>", c.status)
		})
		if got, err := s.Versioning(t.Context()); got != c.want || (err != nil) != (c.code == 404) {
			t.Errorf("%+v: %+v, %v", c, got, err)
		}
	}
}

func TestLifecycleRuleMustCoverThePrefix(t *testing.T) {
	for rule, want := range map[string]bool{
		"<Status>Enabled</Status>": true, "<Status>Disabled</Status>": false,
		"<Status>Enabled</Status><Filter><Prefix>a/</Prefix></Filter>":                              true,
		"<Status>Enabled</Status><Filter><Prefix>a/b/c</Prefix></Filter>":                           false,
		"<Status>Enabled</Status><Filter><ObjectSizeGreaterThan>9</ObjectSizeGreaterThan></Filter>": false,
	} {
		s, _ := serve(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Has("versioning") {
				fmt.Fprint(w, "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>")
				return
			}
			fmt.Fprintf(w, "<LifecycleConfiguration><Rule>%s<NoncurrentVersionExpiration><NoncurrentDays>7</NoncurrentDays>"+
				"</NoncurrentVersionExpiration></Rule></LifecycleConfiguration>", rule)
		})
		s.prefix = "a/b/"
		if got, err := s.Versioning(t.Context()); err != nil || got.VersionsExpire != want {
			t.Errorf("%s: %+v, %v", rule, got, err)
		}
	}
}

func TestRefusalIsErrDenied(t *testing.T) {
	s, _ := serve(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) })
	_, statErr := s.Stat(t.Context(), "x")
	var listErr error
	for _, err := range s.List(t.Context(), "") {
		listErr = err
	}
	for i, err := range []error{statErr, listErr, s.Replace(t.Context(), "x", nil, ""), s.Delete(t.Context(), "x")} {
		if !errors.Is(err, objectstore.ErrDenied) {
			t.Errorf("operation %d: %v", i, err)
		}
	}
}
