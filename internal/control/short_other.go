//go:build !linux

package control

// shortPath returns path unchanged. If it is too long for a socket address, using it fails.
func shortPath(path string) (name string, free func(), err error) { return path, func() {}, nil }
