package cli

import (
	"io"
	"os"
)

// ByteOrderMark is what Windows programs put before UTF-8 text.
const ByteOrderMark = "\xef\xbb\xbf"

// OpenInput opens a file or standard input. It returns the size in bytes, too, or -1 if that is not known.
func (a *App) OpenInput(name string) (io.ReadCloser, int64, error) {
	if name == "" || name == "-" {
		return io.NopCloser(a.Stdin), -1, nil
	}
	f, err := os.Open(name)
	if err != nil {
		return nil, 0, WithCode(ExitUsage, err)
	}
	info, err := f.Stat()
	if err != nil || info.IsDir() {
		_ = f.Close()
		return nil, 0, UsageErrorf("%s is not a file that can be read", name)
	}
	size := int64(-1)
	if info.Mode().IsRegular() {
		size = info.Size()
	}
	return f, size, nil
}
