package flussstore

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/intentlog/intentlog/internal/fluss"
)

// ErrRemote reports that events have moved to the cluster's remote storage and couldn't be read
// from there. A later call may succeed.
var ErrRemote = fluss.ErrRemote

// ReadRemote reads bytes of a file in the remote storage of a cluster, like an
// io.ReaderAt. It must be safe for concurrent use.
type ReadRemote = func(ctx context.Context, file RemoteFile, p []byte, offset int64) (int, error)

// RemoteFile is a segment of a table in remote storage.
type RemoteFile struct {
	// Path is the cluster's name for the file, such as s3://bucket/dir/file.
	Path string
	// Credentials asks the cluster for temporary credentials. Call it for each read:
	// the servers cache and renew them.
	Credentials func(context.Context) (RemoteCredentials, error)
}

// RemoteCredentials give access to the remote storage of a cluster.
type RemoteCredentials struct {
	AccessKeyID     string   `json:"access_key_id"`
	SecretAccessKey Password `json:"access_key_secret"`
	SessionToken    Password `json:"security_token"`

	// Config has the settings of the storage. For S3 they are fs.s3a.region, and
	// fs.s3a.endpoint and fs.s3a.path.style.access if the servers set them.
	Config map[string]string `json:"-"`
}

func remoteFile(c *fluss.Client, path string) RemoteFile {
	return RemoteFile{Path: path, Credentials: func(ctx context.Context) (RemoteCredentials, error) {
		token, settings, err := c.SecurityToken(ctx)
		if err != nil {
			return RemoteCredentials{}, err
		}
		out := RemoteCredentials{Config: settings}
		if len(token) > 0 && json.Unmarshal(token, &out) != nil { // its error could quote a secret
			return RemoteCredentials{}, fmt.Errorf("credentials for %.200q have an unknown format", path)
		}
		return out, nil
	}}
}

// RemoteDir returns a [ReadRemote] for a cluster whose remote.data.dir is a directory that is
// mounted at the same path on this host. It never reads a file outside dir.
func RemoteDir(dir string) ReadRemote {
	return func(_ context.Context, file RemoteFile, p []byte, offset int64) (int, error) {
		path := strings.TrimPrefix(file.Path, "file:")
		name, err := filepath.Rel(dir, filepath.Clean("/"+path))
		if err != nil || !filepath.IsLocal(name) {
			return 0, fmt.Errorf("the remote file %.200q is not in %q; pass the cluster's remote.data.dir to RemoteDir", path, dir)
		}
		root, err := os.OpenRoot(dir)
		if err != nil {
			return 0, err
		}
		defer root.Close()
		f, err := root.Open(name)
		if err != nil {
			return 0, err
		}
		defer f.Close()
		return f.ReadAt(p, offset)
	}
}
