// Package seaweedtest runs SeaweedFS on loopback, as a real S3 server for tests.
package seaweedtest

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/internal/testport"
	"github.com/selvedge-db/selvedge/internal/testprogram"
)

// Start starts a server without buckets, which takes the given keys, and returns its host and port. It answers after some seconds, and ends with the test.
func Start(t *testing.T, accessKey, secretKey string) (address string) {
	t.Helper()
	testprogram.Path(t, "weed")
	dir, port := t.TempDir(), testport.Take(t, 8)
	identities := filepath.Join(t.TempDir(), "s3.json")
	err := os.WriteFile(identities, fmt.Appendf(nil, `{"identities":[{"name":"test","credentials":[{"accessKey":%q,"secretKey":%q}],"actions":["Admin","Read","Write","List"]}]}`,
		accessKey, secretKey), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	args := []string{"-logtostderr", "server", "-dir=" + dir, "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-master.peers=none",
		"-master.volumeSizeLimitMB=16", "-volume.max=32", "-volume.minFreeSpace=0", "-filer.localSocket=filer.sock",
		"-s3", "-s3.config=" + identities, "-s3.port.iceberg=0", "-s3.localSocket=s3.sock"}
	for i, part := range []string{"s3", "master", "volume", "filer"} {
		args = append(args, fmt.Sprintf("-%s.port=%d", part, port+2*i), fmt.Sprintf("-%s.port.grpc=%d", part, port+2*i+1))
	}
	var log strings.Builder
	server := exec.Command("weed", args...)
	server.Dir, server.Env, server.Stderr = dir, []string{"HOME=" + dir, "TMPDIR=" + dir}, &log
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = server.Process.Kill()
		if _ = server.Wait(); t.Failed() {
			t.Log("the end of the log of SeaweedFS:\n", log.String()[max(log.Len()-2000, 0):])
		}
	})
	return fmt.Sprintf("127.0.0.1:%d", port)
}
