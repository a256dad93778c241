package layering

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"
)

// directReaders has the reason for each file that reads a file without proto/textfile.
var directReaders = map[string]string{
	"broker/internal/storage/objectstore/dir.go":    "objects are bytes",
	"broker/internal/storage/ownership/location.go": "only the broker writes the file",
	"broker/metadata/boltfile/boltfile.go":          "the file is a database",
	"cmd/flotilla/internal/cli/input.go":            "its callers pass the file to package textfile",
}

var (
	readsFile   = regexp.MustCompile(`\b(os\.ReadFile|tls\.LoadX509KeyPair)\(`)
	opensFile   = regexp.MustCompile(`\bos\.Open\(`)
	decodesFile = regexp.MustCompile(`\btextfile\.(Read|FirstLine|NewReader)\(`)
	parsesPEM   = regexp.MustCompile(`\b(AppendCertsFromPEM|tls\.X509KeyPair|pem\.Decode)\(`)
	testCode    = regexp.MustCompile(`_test\.go$|test/|/test(kit|data)/`)
)

func TestTextFilesUseTheSharedReader(t *testing.T) {
	repository := os.DirFS("../..")
	visit := func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, ".go") || testCode.MatchString(name) || directReaders[name] != "" {
			return err
		}
		source, err := fs.ReadFile(repository, name)
		if readsFile.Match(source) || opensFile.Match(source) && !decodesFile.Match(source) {
			t.Errorf("%s reads a file directly: use proto/textfile for text, or add the file to directReaders", name)
		}
		if parsesPEM.Match(source) {
			t.Errorf("%s parses PEM directly: use proto/textfile", name)
		}
		return err
	}
	for _, folder := range []string{"broker", "client", "cmd"} {
		if err := fs.WalkDir(repository, folder, visit); err != nil {
			t.Fatal(err)
		}
	}
}
