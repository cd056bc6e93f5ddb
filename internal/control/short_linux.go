package control

import (
	"os"
	"path/filepath"
	"strconv"
)

// shortPath returns an alias for path that fits the 107 bytes of a socket address. The
// alias is valid until free is called.
func shortPath(path string) (name string, free func(), err error) {
	if len(path) < 108 {
		return path, func() {}, nil
	}
	dir, err := os.Open(filepath.Dir(path))
	if err != nil {
		return "", nil, err
	}
	return "/proc/self/fd/" + strconv.Itoa(int(dir.Fd())) + "/" + filepath.Base(path), func() { dir.Close() }, nil
}
