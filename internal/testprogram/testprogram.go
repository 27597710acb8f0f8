// Package testprogram finds the outside programs that tests run, such as servers and interpreters. .ci/run installs them all.
package testprogram

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// Path returns the file of a program. Without the program the test skips, and in CI it fails.
func Path(t testing.TB, name string) string {
	t.Helper()
	// Debian installs servers in /usr/sbin, which is not in the PATH of ordinary users.
	for _, candidate := range []string{name, filepath.Join("/usr/sbin", name)} {
		if path, err := exec.LookPath(candidate); err == nil {
			return path
		}
	}
	if os.Getenv("CI") != "" {
		t.Fatalf("%s is not installed, and in CI no test may skip", name)
	}
	t.Skipf("%s is not installed; CONTRIBUTING.md lists the packages", name)
	return ""
}
