package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// stubCommands returns a folder with an executable for each name, which runs the given line of shell.
func stubCommands(t *testing.T, line string, names ...string) string {
	t.Helper()
	bin := t.TempDir()
	for _, name := range names {
		if err := os.WriteFile(filepath.Join(bin, name), []byte("#!/bin/sh\n"+line+"\n"), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return bin
}

// TestPurgeOfVolume checks that purging the package completes even if the data folder is a mount point, which rm cannot remove.
// The script runs with temporary paths, and with only stubs on its PATH.
func TestPurgeOfVolume(t *testing.T) {
	t.Parallel()
	script, err := os.ReadFile("linux/postremove.sh")
	if err != nil {
		t.Fatal(err)
	}
	c := exec.Command("/bin/sh", "-c", strings.NewReplacer("/var/lib/", t.TempDir()+"/", "/etc/", t.TempDir()+"/").Replace(string(script)), "postrm", "purge")
	c.Env = []string{"PATH=" + stubCommands(t, "exit 1", "rm") + ":" + stubCommands(t, "echo ${0##*/}", "getent", "userdel", "groupdel", "systemctl", "deb-systemd-helper")}
	if out, err := c.CombinedOutput(); err != nil || !strings.Contains(string(out), "userdel") {
		t.Errorf("%v\n%s", err, out)
	}
}

// TestSettingsBeforeInstallation checks that postinstall.sh keeps the settings that an administrator wrote beforehand, as the
// installation docs describe. It uses a temporary folder, and stubs for the commands that would change the machine.
func TestSettingsBeforeInstallation(t *testing.T) {
	t.Parallel()
	script, err := os.ReadFile("linux/postinstall.sh")
	if err != nil {
		t.Fatal(err)
	}
	secrets := filepath.Join(t.TempDir(), "selvedge.env")
	bin := stubCommands(t, "", "getent", "groupadd", "useradd", "install", "systemctl", "deb-systemd-helper", "deb-systemd-invoke")
	const settings = "SELVEDGE_MESH_JOIN=fra.example.org:8500" // no trailing newline, as some editors save it
	if err := writeFile(secrets, settings); err != nil {
		t.Fatal(err)
	}
	c := exec.Command("/bin/sh", "-c", strings.ReplaceAll(string(script), "/etc/selvedge/selvedge.env", secrets), "postinst", "configure", "")
	c.Env = []string{"PATH=" + bin + ":/usr/bin:/bin"}
	if out, err := c.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	text, err := os.ReadFile(secrets)
	if err != nil {
		t.Fatal(err)
	}
	if !strings.HasPrefix(string(text), settings+"\n") || !strings.Contains(string(text), "\nSELVEDGE_ROOT_KEY=_mm.root.") {
		t.Errorf("the settings are now\n%s", text)
	}
	if info, err := os.Stat(secrets); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("all users can read the secrets: %v, %v", info.Mode(), err)
	}
}
