package secure_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/flotilla-log/flotilla/broker/internal/base/keyring"
	"github.com/flotilla-log/flotilla/broker/secure"
)

func TestSecretsKeyIsNeverLost(t *testing.T) {
	path := filepath.Join(t.TempDir(), "secrets.key")
	if _, err := secure.RotateSecretsKey(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("rotating a missing file: %v", err)
	}
	first, err := secure.GenerateSecretsKey(path)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := secure.GenerateSecretsKey(path); !errors.Is(err, fs.ErrExist) {
		t.Errorf("generating over a file: %v", err)
	}
	second, err := secure.RotateSecretsKey(path)
	if err != nil {
		t.Fatal(err)
	}
	if _, ring, err := keyring.Read(path); err != nil || !slices.Equal(ring.IDs(), []string{second, first}) {
		t.Errorf("the keys are %v, want %s and %s: %v", ring.IDs(), second, first, err)
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the file is %v: %v", info, err)
	}
}
