//go:build packages && linux

package apptest

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// imageConfig is the part of an image's configuration that says what to run.
type imageConfig struct {
	Config struct {
		User            string
		Env             []string
		Entrypoint, Cmd []string
	} `json:"config"`
}

// TestPackageImage unpacks the image and runs its command as a container engine does: with the image as its root folder,
// as the image's user and with its environment.
func TestPackageImage(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	s := newInstallStory(t, "new")
	image, root := filepath.Join(s.folder, "image"), filepath.Join(s.folder, "root")
	must(t, os.Mkdir(image, 0o755))
	must(t, os.Mkdir(root, 0o755))
	s.script("tar -C image -xf selvedge_*.image.tar")

	var list []struct {
		Config string
		Layers []string
	}
	readJSON(t, filepath.Join(image, "manifest.json"), &list)
	var config imageConfig
	readJSON(t, filepath.Join(image, list[0].Config), &config)
	for _, layer := range list[0].Layers {
		s.script("tar -C root --same-owner --same-permissions -xzf image/" + layer)
	}
	uid, gid, _ := strings.Cut(config.Config.User, ":")
	command := append(config.Config.Entrypoint, config.Config.Cmd...)
	c := exec.Command(command[0], command[1:]...)
	c.Dir, c.Env = "/", append(config.Config.Env, "SELVEDGE_ROOT_KEY="+apiKey, "SELVEDGE_MESH_KEY=one-secret-for-all-locations",
		fmt.Sprintf("SELVEDGE_HTTP_LISTEN=127.0.0.1:%d", s.port), fmt.Sprintf("SELVEDGE_MESH_LISTEN=127.0.0.1:%d", s.port+1))
	c.SysProcAttr = &syscall.SysProcAttr{Chroot: root, Credential: credential(t, uid, gid)}
	p := startCommand(t, c)
	p.waitReady()
	local := at(t, s.port)
	_, err := local.CreateCollection(t.Context(), client.CollectionSpec{Name: "articles"})
	must(t, err)
	_, err = local.Insert(t.Context(), "articles", map[string]string{"_key": "lamp"}, writeOptions())
	must(t, err)
	if n, err := local.Count(t.Context(), "articles"); err != nil || n != 1 {
		t.Errorf("%d articles, %v", n, err)
	}
	p.stop()
}

func readJSON(t *testing.T, file string, into any) {
	t.Helper()
	text, err := os.ReadFile(file)
	must(t, err)
	must(t, json.Unmarshal(text, into))
}
