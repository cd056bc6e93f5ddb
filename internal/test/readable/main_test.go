package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCheckFile(t *testing.T) {
	for code, want := range map[string]int{
		"if err := f(); err != nil {}":      0,
		"a, err = f()":                      0,
		"a, b = b, a":                       0,
		"for i, j := 0, 9; i < j; i++ {}":   0,
		"if err = f(); err != nil {}":       1,
		"if a {} else if n++; n > 1 {}":     1,
		"_ = a || (b && c)":                 0,
		"_ = a || b && c":                   1,
		"switch f(); {}":                    1,
		"a, b := 1, 2":                      1,
		"select { case <-c: a, b = b, 1; }": 1,
	} {
		findings, err := checkFile("f.go", "package p; func _() {"+code+"}")
		require.NoError(t, err)
		require.Len(t, findings, want, code)
	}
}
