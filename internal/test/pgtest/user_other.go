//go:build !unix

package pgtest

import "os/exec"

func chownToServer(string) error { return nil }

func unprivileged(*exec.Cmd) error { return nil }

func ownGroup(*exec.Cmd) {}
