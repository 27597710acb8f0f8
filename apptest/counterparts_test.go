package apptest

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// debianProgram finds the server of the Debian package with the same name, which .ci/run installs. It also searches /usr/sbin, which is not in the
// PATH of ordinary users. A missing program fails the test in CI.
func debianProgram(t *testing.T, name string) (path string, ok bool) {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		path, err = exec.LookPath(filepath.Join("/usr/sbin", name))
	}
	if err != nil && os.Getenv("CI") != "" {
		t.Fatal(err)
	}
	if err != nil {
		t.Logf("nothing is tested: install the package %s (%v)", name, err)
	}
	return path, err == nil
}
