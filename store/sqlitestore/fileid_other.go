//go:build !linux

package sqlitestore

// identify returns the identity of a file, without following a symbolic link.
func identify(path string) (fileID, error) { return identifyByLstat(path) }
