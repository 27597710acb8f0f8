//go:build packages && linux

// These tests install packages on this machine and remove them, so they have a tag. packaging/check.sh builds what they
// need and runs them as root.

package apptest

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/testport"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// packageFolder returns the folder in which check.sh has put the packages of a version, "old" or "new".
func packageFolder(version string) string {
	return filepath.Join(os.Getenv("SELVEDGE_PACKAGES"), version)
}

// newInstallStory returns a story, which runs commands from the documentation and checks their output, in a folder with the packages of a version.
func newInstallStory(t *testing.T, version string) *story {
	t.Helper()
	// A package manager that is killed leaves a database that has to be repaired.
	s := &story{t: t, folder: t.TempDir(), port: testport.Take(t, 10), most: 8 * time.Minute}
	s.linkPackages(version)
	bin := filepath.Join(s.folder, "bin")
	must(t, os.Mkdir(bin, 0o755))
	if _, err := exec.LookPath("sudo"); err != nil { // the test runs as root, where sudo may be missing
		must(t, os.WriteFile(filepath.Join(bin, "sudo"), []byte("#!/bin/sh\nexec \"$@\"\n"), 0o755))
	}
	s.env = []string{"PATH=" + bin + ":" + os.Getenv("PATH"), "HOME=" + s.folder, "SELVEDGE_URL=" + url(s.port), "DEBIAN_FRONTEND=noninteractive"}
	return s
}

// configureApt keeps apt from reading the lists of all Debian packages at every step. The package needs none of them.
// Of the manual pages it unpacks only the main one and that of the service, because man-db would index all of them again at every step.
func (s *story) configureApt() {
	s.t.Helper()
	const settings = `Dir::Etc::SourceList "/dev/null"; Dir::Etc::SourceParts "/dev/null"; Dir::Cache::pkgcache ""; Dir::Cache::srcpkgcache "";
DPkg::Options:: "--path-exclude=/usr/share/man/man1/selvedge-*"; DPkg::Options:: "--path-include=/usr/share/man/man1/selvedge-serve.*";`
	config := filepath.Join(s.t.TempDir(), "apt.conf")
	must(s.t, os.WriteFile(config, []byte(settings+"\n"), 0o644))
	s.env = append(s.env, "APT_CONFIG="+config)
}

// linkPackages replaces the packages in the story's folder with links to those of a version.
func (s *story) linkPackages(version string) {
	s.t.Helper()
	before, err := filepath.Glob(filepath.Join(s.folder, "selvedge?[0-9]*"))
	must(s.t, err)
	for _, f := range before {
		must(s.t, os.Remove(f))
	}
	files, err := filepath.Glob(filepath.Join(packageFolder(version), "selvedge?[0-9]*"))
	must(s.t, err)
	if len(files) == 0 || version == "new" && len(files) < 4 { // the upgrade needs only the old Debian package
		s.t.Fatalf("%s has only %v: packaging/check.sh builds the packages", packageFolder(version), files)
	}
	for _, f := range files {
		must(s.t, os.Symlink(f, filepath.Join(s.folder, filepath.Base(f))))
	}
}

// runInstallBlocks runs the code blocks of the installation page that are tagged "sh KIND".
func (s *story) runInstallBlocks(kind string) {
	s.t.Helper()
	found := false
	for _, b := range blocks(s.t, installPage, "") {
		if b.kind == "sh "+kind {
			found = true
			s.script(strings.ReplaceAll(b.text, "amd64", architecture(s.t)))
		}
	}
	if !found {
		s.t.Fatalf("%s has no block of kind %q", installPage, "sh "+kind)
	}
}

// architecture returns the Debian architecture of this machine.
func architecture(t *testing.T) string {
	t.Helper()
	out, err := exec.Command("dpkg", "--print-architecture").Output()
	must(t, err)
	return strings.TrimSpace(string(out))
}

// runReadme runs the commands of the README with an installed program.
func (s *story) runReadme(program string) {
	s.t.Helper()
	must(s.t, os.Symlink(program, filepath.Join(s.folder, "bin", "selvedge")))
	for _, b := range blocks(s.t, "../README.md", "") {
		switch b.kind {
		case "sh server":
			args := strings.Fields(strings.TrimPrefix(b.text, "go run ./cmd/selvedge"))
			c := exec.Command(program, append(args, "--port", strconv.Itoa(s.port))...)
			c.Dir, c.Env = s.folder, append(os.Environ(), "TMPDIR="+s.folder)
			startCommand(s.t, c).waitReady()
		case "sh":
			s.script(strings.Replace(b.text, "go build -o bin/ ./cmd/selvedge && export PATH=$PWD/bin:$PATH ", "export ", 1))
		}
	}
	if s.checked < 7 {
		s.t.Errorf("the README has only %d checks: has its form changed?", s.checked)
	}
}

// TestPackageArchive installs the archive for one user and runs the README's story with it.
func TestPackageArchive(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	s := newInstallStory(t, "new")
	s.runInstallBlocks("archive")
	s.runReadme(filepath.Join(s.folder, ".local", "bin", "selvedge"))
}

// TestPackageSource installs what make has built, from the folder of the repository.
func TestPackageSource(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	s := newInstallStory(t, "new")
	home := s.folder
	var err error
	s.folder, err = filepath.Abs("..")
	must(t, err)
	s.runInstallBlocks("source")
	for _, file := range []string{"bin/selvedge", "share/man/man1/selvedge.1", "share/bash-completion/completions/selvedge"} {
		_, err := os.Stat(filepath.Join(home, ".local", file))
		must(t, err)
	}
}

// unit holds the settings of the package's systemd unit.
type unit struct {
	t               *testing.T
	user            *user.User
	start           []string
	environmentFile string
}

func readUnit(t *testing.T) unit {
	t.Helper()
	const file = "/usr/lib/systemd/system/selvedge.service"
	if verify, err := exec.LookPath("systemd-analyze"); err == nil {
		if out, err := exec.Command(verify, "verify", file).CombinedOutput(); err != nil || bytes.Contains(out, []byte("selvedge")) {
			t.Errorf("systemd-analyze verify: %v\n%s", err, out)
		}
	}
	text, err := os.ReadFile(file)
	must(t, err)
	settings := map[string]string{}
	for _, m := range regexp.MustCompile(`(?m)^(\w+)=-?(.*)$`).FindAllStringSubmatch(string(text), -1) {
		settings[m[1]] = m[2]
	}
	account, err := user.Lookup(settings["User"])
	must(t, err)
	return unit{t: t, user: account, start: strings.Fields(settings["ExecStart"]), environmentFile: settings["EnvironmentFile"]}
}

// run starts the unit's command as the unit's user, with only the variables of its environment file.
func (u unit) run() *process {
	u.t.Helper()
	text, err := os.ReadFile(u.environmentFile)
	must(u.t, err)
	c := exec.Command(u.start[0], u.start[1:]...)
	c.Dir, c.Env = "/", regexp.MustCompile(`(?m)^\w+=.*$`).FindAllString(string(text), -1)
	c.SysProcAttr = &syscall.SysProcAttr{Credential: credential(u.t, u.user.Uid, u.user.Gid)}
	p := startCommand(u.t, c)
	p.waitReady()
	return p
}

func credential(t *testing.T, uid, gid string) *syscall.Credential {
	t.Helper()
	u, err := strconv.ParseUint(uid, 10, 32)
	must(t, err)
	g, err := strconv.ParseUint(gid, 10, 32)
	must(t, err)
	return &syscall.Credential{Uid: uint32(u), Gid: uint32(g)}
}

// installedTraces lists the files and the user account of an installation on this machine.
func installedTraces() (found []string) {
	for _, path := range []string{"/usr/bin/selvedge", "/etc/selvedge", "/var/lib/selvedge"} {
		if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
			found = append(found, path)
		}
	}
	if _, err := user.Lookup("selvedge"); err == nil {
		found = append(found, "the user selvedge")
	}
	return found
}

const (
	secretsFile = "/etc/selvedge/selvedge.env"
	// testMarker is the first line of secretsFile if this test wrote it. The test never removes an installation without it.
	testMarker = "# Written by the test of the packages.\n"
)

// purge removes what this test has installed.
func purge(t *testing.T) {
	t.Helper()
	if exec.Command("dpkg-query", "--show", "selvedge").Run() == nil {
		if out, err := exec.Command("apt-get", "purge", "-y", "-o", "DPkg::Lock::Timeout=300", "selvedge").CombinedOutput(); err != nil {
			t.Errorf("purge: %v\n%s", err, out)
		}
	}
	must(t, os.RemoveAll(filepath.Dir(secretsFile))) // written before the package was there
}

// TestPackageDebian installs the package of the previous release and works with its service, upgrades it with the data in
// place, runs the README's story, and removes it.
func TestPackageDebian(t *testing.T) {
	testsize.Long(t)
	t.Parallel()
	if text, err := os.ReadFile(secretsFile); err == nil && strings.HasPrefix(string(text), testMarker) {
		purge(t) // an earlier run of this test was killed
	}
	if found := installedTraces(); len(found) > 0 {
		t.Fatalf("Selvedge is installed on this machine (%s), and this test would replace and remove it: use another machine, "+
			"or remove it and its data with `apt purge selvedge`", strings.Join(found, ", "))
	}
	s := newInstallStory(t, "old")
	s.configureApt()
	t.Cleanup(func() {
		if len(installedTraces()) > 0 {
			purge(t)
		}
	})
	must(t, os.Mkdir("/etc/selvedge", 0o755))
	must(t, os.WriteFile(secretsFile, fmt.Appendf(nil, testMarker+"SELVEDGE_HTTP_LISTEN=127.0.0.1:%d\nSELVEDGE_MESH_LISTEN=127.0.0.1:%d\n", s.port, s.port+1), 0o600))

	s.runInstallBlocks("deb")
	service := readUnit(t)
	s.stopUnit()
	running := service.run()
	s.runInstallBlocks("service")
	running.stop()
	info, err := os.Stat("/var/lib/selvedge/data")
	must(t, err)
	if uid := fmt.Sprint(info.Sys().(*syscall.Stat_t).Uid); uid != service.user.Uid || uid == "0" {
		t.Errorf("the data belong to user %s, want %s", uid, service.user.Uid)
	}

	const config = "/etc/selvedge/selvedge.yaml"
	text, err := os.ReadFile(config)
	must(t, err)
	changed := string(text) + "log: {format: json}\n"
	must(t, os.WriteFile(config, []byte(changed), 0o644))
	secrets, err := os.ReadFile(secretsFile)
	must(t, err)
	before := s.version()
	s.linkPackages("new")
	s.runInstallBlocks("deb")
	if after := s.version(); after == before {
		t.Errorf("the version is %s after the upgrade, too", after)
	}
	s.stopUnit()
	running = service.run()
	s.script("selvedge get articles/lamp\n#> \"price\": 49\nselvedge put articles/lamp '{\"price\": 44}' --merge\n")
	running.stop()
	s.wantFileContent(config, changed)
	s.wantFileContent(secretsFile, string(secrets))

	other := newInstallStory(t, "new")
	other.runReadme("/usr/bin/selvedge")

	s.script("sudo apt remove -y selvedge")
	s.wantFileContent(config, changed)
	if _, err := os.Stat("/var/lib/selvedge/data"); err != nil {
		t.Errorf("removing the package deleted the data: %v", err)
	}
	s.runInstallBlocks("deb") // reinstall
	s.stopUnit()
	running = service.run()
	s.script("selvedge get articles/lamp\n#> \"price\": 44")
	running.stop()
	s.script("sudo apt purge -y selvedge")
	if found := installedTraces(); len(found) > 0 {
		t.Errorf("after the purge there is still %v", found)
	}
}

// stopUnit stops the service if systemd is running, because the test always runs the unit's command itself.
func (s *story) stopUnit() {
	s.t.Helper()
	if _, err := os.Stat("/run/systemd/system"); err == nil {
		s.script("sudo systemctl stop selvedge")
	}
}

func (s *story) version() string {
	s.t.Helper()
	out, err := exec.Command("/usr/bin/selvedge", "version").CombinedOutput()
	must(s.t, err)
	return string(out)
}

// wantFileContent checks that a file has exactly the given text.
func (s *story) wantFileContent(file, want string) {
	s.t.Helper()
	if text, err := os.ReadFile(file); err != nil || string(text) != want {
		s.t.Errorf("%s is now %q, %v; want %q", file, text, err, want)
	}
}
