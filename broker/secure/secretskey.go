package secure

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/flotilla-log/flotilla/broker/internal/base/keyring"
	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// GenerateSecretsKey creates a file for the brokers' --secrets-key-file, and returns the ID of its key. It fails with
// fs.ErrExist instead of replacing a file.
func GenerateSecretsKey(path string) (id string, _ error) {
	data, id, err := keyring.Prepend(nil)
	if err != nil {
		return "", err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return "", err
	}
	if err := writeAndClose(f, data); err != nil {
		return "", errors.Join(err, os.Remove(path))
	}
	return id, vfs.OS().SyncDir(filepath.Dir(path))
}

// RotateSecretsKey puts a new key before those of a file, and returns its ID. After a crash the file is either the old
// or the new one. The new file has the permission bits of the old one, and belongs to the caller.
func RotateSecretsKey(path string) (id string, _ error) {
	path, err := filepath.EvalSymlinks(path)
	if err != nil {
		return "", err
	}
	old, _, err := keyring.Read(path)
	if err != nil {
		return "", err
	}
	data, id, err := keyring.Prepend(old)
	if err != nil {
		return "", err
	}
	if err := replaceKeepingMode(path, data); err != nil {
		return "", err
	}
	return id, vfs.OS().SyncDir(filepath.Dir(path))
}

func replaceKeepingMode(path string, data []byte) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(path), ".secrets-key-*")
	if err != nil {
		return err
	}
	err = errors.Join(f.Chmod(info.Mode().Perm()), writeAndClose(f, data))
	if err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}
	return nil
}

func writeAndClose(f *os.File, data []byte) error {
	_, err := f.Write(data)
	return errors.Join(err, f.Sync(), f.Close())
}
