package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/internal/seaweedtest"
	"github.com/selvedge-db/selvedge/internal/testplanet"
	"github.com/selvedge-db/selvedge/internal/testport"
	"github.com/selvedge-db/selvedge/node"
	"github.com/selvedge-db/selvedge/node/backup/s3"
)

func awaitTrue(t *testing.T, what string, holds func() bool) {
	t.Helper()
	err := testplanet.Poll(examplePatience, func() error {
		if !holds() {
			return errors.New("timeout: " + what)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// startSeaweed starts an S3 server on loopback with the bucket "backups", and returns its URL, or "" if it is not installed.
func startSeaweed(t *testing.T) string {
	t.Helper()
	address := seaweedtest.Start(t, "id", "secret")
	if address == "" {
		return ""
	}
	admin, err := minio.New(address, &minio.Options{Creds: credentials.NewStaticV4("id", "secret", ""), Region: "us-east-1", MaxRetries: 1})
	if err != nil {
		t.Fatal(err)
	}
	awaitTrue(t, "SeaweedFS takes an object", func() bool {
		_ = admin.MakeBucket(t.Context(), "backups", minio.MakeBucketOptions{}) // an earlier attempt may have made it
		_, err := admin.PutObject(t.Context(), "backups", "probe", strings.NewReader("x"), 1, minio.PutObjectOptions{})
		return err == nil
	})
	return "http://" + address
}

// checkDeletion tests the listing and deletion that backup retention needs from a real server, because no backup of the test
// gets old enough to expire.
func checkDeletion(t *testing.T, environment []string) {
	bucket, err := s3.Open("s3://backups", s3.Config{Environment: environment}, env.Real().Net)
	if err != nil {
		t.Fatal(err)
	}
	defer bucket.Close()
	if objects, err := bucket.List(t.Context(), "probe"); err != nil || len(objects) != 1 || objects[0].Modified.IsZero() {
		t.Errorf("listed %v, %v", objects, err)
	}
	if err := bucket.Delete(t.Context(), "probe"); err != nil {
		t.Error(err)
	}
	if _, err := bucket.Get(t.Context(), "probe"); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("after the deletion: %v", err)
	}
}

// manualShell runs the manual's steps for backup and restore, in a folder.
type manualShell struct {
	*testing.T
	dir, keyFile string
	environment  []string
}

// backupCluster starts locations from the settings in the manual. They run in real time, because SeaweedFS is another process.
type backupCluster struct {
	manualShell
	port    int
	fixture *node.Fixture
}

// serve starts a location on a data folder. The index 0 is fra, which creates the mesh, and 1 is syd, which joins it.
func (s *backupCluster) serve(index int, folder, settings string) *node.Node {
	s.Helper()
	role := []string{"create: true}\nroot-key: " + testKey, fmt.Sprintf("join: ['127.0.0.1:%d']}", s.port+1)}[index]
	cfg, err := node.LoadConfig(fmt.Appendf(nil, "location: {name: %s}\ndata: %s\nhttp: {listen: '127.0.0.1:%d'}\nmesh: {listen: '127.0.0.1:%d', key: a-key-for-both-of-them, %s\n%s",
		[]string{"fra", "syd"}[index], filepath.Join(s.dir, folder), s.port+2*index, s.port+2*index+1, role, settings), s.environment)
	if err != nil {
		s.Fatal(err)
	}
	cfg.Fixture = s.fixture
	n, err := node.Start(s.Context(), cfg)
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() { _ = n.Close(context.Background()) })
	return n
}

// serveRestored starts fra on the restored folder, and returns the digest that shop has before it runs. Soon after that, fra
// inherits what the lost location owned, which changes the digest.
func (s *backupCluster) serveRestored(settings string) (n *node.Node, digest string) {
	s.Helper()
	opened := make(chan fabric.Digest, 1)
	watched := *s
	watched.fixture = s.fixture.Fork()
	watched.fixture.OnPart = func(_ *node.Config, part any) {
		if cfg, ok := part.(*fabric.Config); ok && cfg.Name == "shop" {
			opened <- storedDigest(s.T, cfg)
		}
	}
	n = watched.serve(0, "restored", settings)
	awaitTrue(s.T, "fra opens shop", func() bool { return len(opened) > 0 })
	return n, (<-opened).Hash
}

func storedDigest(t *testing.T, cfg *fabric.Config) fabric.Digest {
	core, err := fabric.OpenCore(cfg.DB, fabric.Options{Number: cfg.Options.Number, ReadOnly: true})
	if err != nil {
		t.Error(err)
		return fabric.Digest{}
	}
	view := core.NewView(time.Now().UnixMilli())
	digest, err := view.Digest(core.Watermark())
	if err = errors.Join(err, view.Close()); err != nil {
		t.Error(err)
	}
	return digest
}

func (s *backupCluster) stop(nodes ...*node.Node) {
	s.Helper()
	for _, n := range nodes {
		if err := n.Close(s.Context()); err != nil {
			s.Fatal(err)
		}
	}
}

// run runs a command line from the manual, by default against fra.
func (s *manualShell) run(line string) result {
	s.Helper()
	line = strings.NewReplacer("selvedge ", "", "backup.key", s.keyFile, "./", s.dir+"/").Replace(line)
	return runWith(s.T, "", s.environment, strings.Fields(line)...)
}

// await repeats a command that depends on replication until it exits with code and prints text.
func (s *manualShell) await(line string, code int, text string) {
	s.Helper()
	var r result
	defer func() {
		if s.Failed() {
			s.Log(r.out, r.err)
		}
	}()
	awaitTrue(s.T, line, func() bool {
		r = s.run(line)
		return r.code == code && strings.Contains(r.out+r.err, text)
	})
}

// digest returns the state checksum of the fabric shop at n, or "" while n does not have the fabric.
func (s *backupCluster) digest(n *node.Node) string {
	c, err := client.New(client.Config{URL: n.URL(), APIKey: testKey, Fabric: "shop"})
	if err != nil {
		s.Fatal(err)
	}
	d, _ := c.Digest(s.Context(), "")
	return d.Digest
}

func TestBackupToS3(t *testing.T) {
	t.Parallel()
	endpoint := startSeaweed(t)
	if endpoint == "" {
		return
	}
	s := &backupCluster{manualShell{T: t, dir: t.TempDir(), keyFile: write(t, "key", node.NewEncryptionKey())}, testport.Take(t, 4),
		testplanet.Fixture(t)}
	s.environment = []string{fmt.Sprintf("SELVEDGE_URL=http://127.0.0.1:%d", s.port), "SELVEDGE_API_KEY=" + testKey, "SELVEDGE_BACKUP_LOG_INTERVAL=500ms",
		"SELVEDGE_BACKUP_ENDPOINT=" + endpoint, "AWS_ENDPOINT_URL=" + endpoint, "AWS_ACCESS_KEY_ID=id", "AWS_SECRET_ACCESS_KEY=secret"}
	checkDeletion(t, s.environment)
	blocks := regexp.MustCompile("(?s)```(?:sh|yaml)\n(.*?)\n```").FindAllStringSubmatch(readText(t, "../../docs/operate/s3-backup.md"), -1)
	if len(blocks) != 5 {
		t.Fatalf("the page has %d blocks", len(blocks))
	}
	settings, backUp, verify := strings.Replace(blocks[0][1], "backup.key", s.keyFile, 1), blocks[1][1], blocks[2][1]
	fra, syd := s.serve(0, "fra", settings), s.serve(1, "syd", "encryption: {key-file: "+s.keyFile+"}")
	atSyd := " --fabric shop --url " + syd.URL()
	s.run("fabric create shop --locations fra,syd").want(t, exitDone)
	s.await("fabric locations shop --url "+syd.URL(), exitDone, "fra, syd")
	s.await("collection create customers --unique email --fabric shop", exitDone, "")
	s.await(`put customers/ana {"email":"ana"} --fabric shop`, exitDone, "")
	s.run(backUp).want(t, exitDone, "copied to s3://backups/shop")
	s.await(`put customers/bob {"email":"bob"}`+atSyd, exitDone, "")
	s.await("get customers/bob --fabric shop", exitDone, "bob")

	var second time.Time
	var want string
	awaitTrue(t, "a second at which nothing changes", func() bool {
		want = s.digest(fra)
		second = time.Now().Add(100 * time.Millisecond).Truncate(time.Second).Add(time.Second)
		time.Sleep(time.Until(second) + 100*time.Millisecond)
		return want != "" && want == s.digest(fra) && want == s.digest(syd)
	})
	at := func(line string, when time.Time) string {
		return strings.Replace(line, "2026-01-31T14:05:00Z", when.Format(time.RFC3339), 1)
	}
	s.run(`put customers/later {"email":"later"} --fabric shop`).want(t, exitDone)
	s.run("collection drop customers --fabric shop").want(t, exitDone)
	var restored result
	awaitTrue(t, "the log reaches that second", func() bool {
		restored = s.run(at(blocks[3][1], second))
		return !strings.Contains(restored.err, "does not cover")
	})
	restored.want(t, exitDone, "imported 2, skipped 0")
	s.await("status --wait --fabric shop", exitDone, "")
	s.await(`put customers/twin {"email":"bob"}`+atSyd, exitFailed, "1210")

	// syd has no continuous backup, so its backup is encrypted with the same key as its data folder.
	s.run("backup --to s3://backups/once --url "+syd.URL()).want(t, exitDone)
	s.run("restore s3://backups/once --data ./once --backup-key-file backup.key").want(t, exitFailed, "plain text")
	s.run("restore s3://backups/once --data ./once --encryption-key-file backup.key").want(t, exitDone)
	s.run("verify ./once --encryption-key-file backup.key").want(t, exitDone)

	s.stop(syd, fra)
	if err := os.RemoveAll(s.dir); err != nil {
		t.Fatal(err)
	}
	s.run(verify).want(t, exitDone, "covers", "no damage")
	s.run(verify+" --location syd").want(t, exitFailed, "backups of fra")
	s.run(at(blocks[4][1], second.Add(time.Hour))).want(t, exitFailed, "does not cover", "it covers")
	s.run(at(blocks[4][1], second)).want(t, exitDone, "ready to start")
	fra, got := s.serveRestored(settings)
	if got != want {
		t.Errorf("the restored digest is %q, want %q", got, want)
	}
	s.restoreDowntime(fra, settings, backUp, blocks[3][1])
}

// restoreDowntime restores to a point in time at which the location was down. It repeats the restart if a busy machine missed the last upload.
func (s *backupCluster) restoreDowntime(fra *node.Node, settings, backUp, restore string) {
	s.run(backUp).want(s.T, exitDone)
	s.await(`put customers/last {"email":"last"} --fabric shop`, exitDone, "")
	awaitTrue(s.T, "a restart without a gap", func() bool {
		s.stop(fra)
		time.Sleep(2 * time.Millisecond)
		down := time.Now().Format(time.RFC3339Nano)
		fra = s.serve(0, "restored", settings)
		s.run(backUp).want(s.T, exitDone)
		return strings.Contains(s.run(strings.Replace(restore, "2026-01-31T14:05:00Z", down, 1)+" --as down --replace").out, "imported 3")
	})
}
