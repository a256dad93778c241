package ownership

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"github.com/flotilla-log/flotilla/raftlog/vfs"
)

// The location file of a data directory records its own birth time and inode number. A restart, a rename, and a volume
// that moves to another host keep both. A copy of the files has the same content in another inode. A clone of the whole
// volume keeps both too, so it cannot be told from the original.
const (
	locationFile     = "location.json"
	locationBytesMax = 1 << 10
)

// location identifies one physical file. A field is 0 if the file system does not report it.
type location struct {
	BornNs int64  `json:"born_ns,omitempty"`
	Inode  uint64 `json:"inode,omitempty"`
}

// differs prefers the birth time: a copy may get the same inode number, and some file systems renumber at each mount.
func (l location) differs(other location) bool {
	if l.BornNs != 0 && other.BornNs != 0 {
		return l.BornNs != other.BornNs
	}
	return l.Inode != 0 && other.Inode != 0 && l.Inode != other.Inode
}

func locate(path string) (location, error) {
	info, err := os.Stat(path)
	if err != nil {
		return location{}, err
	}
	return location{BornNs: birthTime(path), Inode: inodeOf(info)}, nil
}

// DataDir is a broker's data directory.
type DataDir struct {
	FS   vfs.FS
	Path string
}

// CheckCopied reports whether the directory is a copy. It adopts a directory that has no valid location file, such as a
// new one. A directory outside the operating system's files is never a copy.
func (d DataDir) CheckCopied() (bool, error) {
	if _, err := os.Stat(d.Path); err != nil {
		return false, nil
	}
	path := filepath.Join(d.Path, locationFile)
	f, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return false, d.Adopt()
	}
	if err != nil {
		return false, err
	}
	defer f.Close()
	var recorded location
	if err := json.NewDecoder(io.LimitReader(f, locationBytesMax)).Decode(&recorded); err != nil {
		return false, d.Adopt()
	}
	found, err := locate(path)
	return recorded.differs(found), err
}

// Adopt records that the directory is the original. A crash leaves the old location file or the new one.
func (d DataDir) Adopt() error {
	path := filepath.Join(d.Path, locationFile)
	f, err := d.FS.Create(path + ".tmp")
	if err != nil {
		return err
	}
	if err := errors.Join(writeLocation(f, path+".tmp"), f.Close()); err != nil {
		return err
	}
	if err := d.FS.Rename(path+".tmp", path); err != nil {
		return err
	}
	return d.FS.SyncDir(d.Path)
}

func writeLocation(f vfs.File, path string) error {
	l, err := locate(path)
	if err != nil {
		return err
	}
	data, err := json.Marshal(l)
	if err != nil {
		return err
	}
	if _, err := f.WriteAt(data, 0); err != nil {
		return err
	}
	return f.Sync()
}

func inodeOf(info os.FileInfo) uint64 {
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		return stat.Ino
	}
	return 0
}
