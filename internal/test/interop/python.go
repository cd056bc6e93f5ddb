package interop

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
)

const pyfluss = "pyfluss==1.0.0"

// pythonVersion is the newest one that pyfluss has wheels for. With a later one, pip would compile it
// from Rust, which takes many minutes.
const pythonVersion = "3.12"

// Python returns a command that runs Python with the client. The first call installs the client in
// the user's cache.
func Python(ctx context.Context, args ...string) (*exec.Cmd, error) {
	const python = "python" + pythonVersion
	if err := exec.CommandContext(ctx, python, "--version").Run(); err != nil {
		return nil, fmt.Errorf("%s needs %s in PATH: %w", pyfluss, python, err)
	}
	dir, err := installPyfluss(ctx)
	if err != nil {
		return nil, err
	}

	cmd := exec.CommandContext(ctx, python, args...)
	cmd.Env = append(os.Environ(), "PYTHONPATH="+dir)
	return cmd, nil
}

// installPyfluss returns the directory of the client.
func installPyfluss(ctx context.Context) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	dir := filepath.Join(cache, "intentlog", pyfluss+"-python"+pythonVersion)
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return dir, err
	}
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return "", err
	}
	part, err := os.MkdirTemp(filepath.Dir(dir), pyfluss+".part-")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(part) // an interrupted install must not look complete
	cmd := exec.CommandContext(ctx, "python3", "-m", "pip", "install", "--quiet", "--disable-pip-version-check",
		"--python-version", pythonVersion, "--only-binary", ":all:", "--target", part, pyfluss)
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("install %s: %w: %s", pyfluss, err, out)
	}
	if err := os.Rename(part, dir); err != nil && !errors.Is(err, fs.ErrExist) { // another process was first
		return "", err
	}
	return dir, nil
}
