//go:build linux

package flussstore_test

import (
	"context"
	"flag"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/internal/test/javatest"
	"github.com/intentlog/intentlog/internal/test/proctest"
	"github.com/intentlog/intentlog/store/flussstore"
)

var minio = flag.String("minio", "", "run TestScanS3Segments with this MinIO server `program`; it also needs curl")

// The store reads segments from S3 with only the credentials that the cluster provides.
func TestScanS3Segments(t *testing.T) {
	if *minio == "" {
		t.Skip("only with -minio")
	}
	ports, release, err := javatest.Ports(1)
	require.NoError(t, err)
	defer release()
	addr := fmt.Sprint("127.0.0.1:", ports[0])
	server, err := proctest.Start(nil, "env", "MINIO_ROOT_USER=fluss", "MINIO_ROOT_PASSWORD=test-password", "MINIO_BROWSER=off", "MINIO_UPDATE=off",
		*minio, "server", "--quiet", "--address", addr, t.TempDir())
	require.NoError(t, err)
	defer server.Close()
	require.Eventually(t, func() bool {
		_, err := s3Request(t.Context(), "us-east-1", "fluss:test-password", "-X", "PUT", "http://"+addr+"/segments")
		return err == nil
	}, time.Minute, 200*time.Millisecond)

	c := flusstest.NewCluster(t, flusstest.ClusterOptions{QuickStart: true, S3: true, Config: map[string]string{
		"log.segment.file-size": "64kb", "remote.log.task-interval-duration": "500ms", "remote.data.dir": "s3://segments/fluss",
		"s3.endpoint": "http://" + addr, "s3.region": "us-east-1", "s3.path-style-access": "true",
		"s3.access-key": "fluss", "s3.secret-key": "test-password",
		"s3.assumed.role.arn": "arn:aws:iam::000000000000:role/reader", "s3.assumed.role.sts.endpoint": "http://" + addr,
	}})
	checkRemote(t, c, func(ctx context.Context, file flussstore.RemoteFile, p []byte, offset int64) (int, error) {
		keys, err := file.Credentials(ctx)
		if err != nil {
			return 0, err
		}
		body, err := s3Request(ctx, keys.Config["fs.s3a.region"], keys.AccessKeyID+":"+string(keys.SecretAccessKey),
			"-H", "x-amz-security-token: "+string(keys.SessionToken), "--range", fmt.Sprint(offset, "-", offset+int64(len(p))-1),
			keys.Config["fs.s3a.endpoint"]+"/"+strings.TrimPrefix(file.Path, "s3://"))
		return copy(p, body), err
	})
}

// s3Request sends a signed request with curl.
func s3Request(ctx context.Context, region, user string, args ...string) ([]byte, error) {
	args = append(args, "--fail", "--noproxy", "*", "--aws-sigv4", "aws:amz:"+region+":s3", "--user", user, "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD")
	return exec.CommandContext(ctx, "curl", args...).Output()
}
