package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"
)

// target is a platform, as GOOS and GOARCH.
type target struct{ os, arch string }

// release names what is packaged.
type release struct {
	version string    // 0.2.0 for a commit with the tag v0.2.0, else 0.2.0+20270131.1200
	commit  string    // the full hash
	time    time.Time // of the commit, or SOURCE_DATE_EPOCH
}

// commandOutput runs a program in the folder of the repository, and returns its trimmed standard output.
func commandOutput(ctx context.Context, environment []string, name string, args ...string) (string, error) {
	c := exec.CommandContext(ctx, name, args...)
	c.Dir, c.Env = root, append(os.Environ(), environment...)
	text, err := c.Output()
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		err = fmt.Errorf("%w: %s", err, strings.TrimSpace(string(exit.Stderr)))
	}
	if err != nil {
		return "", fmt.Errorf("%s %s: %w", filepath.Base(name), args[0], err)
	}
	return strings.TrimSpace(string(text)), nil
}

func (t target) environment() []string {
	return []string{"GOOS=" + t.os, "GOARCH=" + t.arch, "CGO_ENABLED=0"}
}

// build compiles the program with profile-guided optimisation, which `make` omits because it is slow, and returns its file.
func build(ctx context.Context, t target, work string) (string, error) {
	commit, err := commandOutput(ctx, nil, "git", "describe", "--tags", "--always", "--dirty")
	if err != nil {
		return "", err
	}
	file := filepath.Join(work, "selvedge-"+t.os+"-"+t.arch)
	fmt.Printf("building for %s/%s\n", t.os, t.arch)
	_, err = commandOutput(ctx, t.environment(), "go", "build", "-trimpath", "-pgo", "cmd/selvedge/release.pgo", "-ldflags", "-s -w -X main.version="+commit, "-o", file, "./cmd/selvedge")
	return file, err
}

// describeRelease asks a program for its version and git for the commit.
func describeRelease(ctx context.Context, binary string) (release, error) {
	binary, err := filepath.Abs(binary)
	if err != nil {
		return release{}, err
	}
	text, err := commandOutput(ctx, nil, binary, "version", "--output", "json")
	if err != nil {
		return release{}, err
	}
	var reported struct{ Version, Commit string }
	if err := json.Unmarshal([]byte(text), &reported); err != nil {
		return release{}, fmt.Errorf("%s version: %w", binary, err)
	}
	if reported.Commit == "" {
		return release{}, fmt.Errorf("%s does not know its commit: build it with make, in a git checkout", binary)
	}
	line, err := commandOutput(ctx, nil, "git", "log", "-1", "--format=%H %ct", strings.TrimSuffix(reported.Commit, "-dirty"))
	if err != nil {
		return release{}, err
	}
	commit, commitTime, _ := strings.Cut(line, " ")
	tags, err := commandOutput(ctx, nil, "git", "tag", "--points-at", commit)
	if err != nil {
		return release{}, err
	}
	return newRelease(reported.Version, commit, commitTime, strings.Fields(tags), os.Getenv("SOURCE_DATE_EPOCH"))
}

func newRelease(number, commit, commitTime string, tags []string, epoch string) (release, error) {
	seconds, err := strconv.ParseInt(commitTime, 10, 64)
	if err != nil {
		return release{}, fmt.Errorf("time of commit %s: %w", commit, err)
	}
	r := release{version: number, commit: commit, time: time.Unix(seconds, 0).UTC()}
	if !slices.Contains(tags, "v"+number) {
		r.version += r.time.Format("+20060102.1504")
	}
	if epoch != "" {
		if seconds, err = strconv.ParseInt(epoch, 10, 64); err != nil {
			return release{}, fmt.Errorf("SOURCE_DATE_EPOCH: want seconds since 1970: %w", err)
		}
		r.time = time.Unix(seconds, 0).UTC()
	}
	return r, nil
}

// stage lays out the files of a platform: below a prefix like /usr for Unix,
// flat for Windows. The host's binary generates the man pages and completions
// for every platform.
func stage(ctx context.Context, t target, program, host, tree string) error {
	if t.os == "windows" {
		if err := copyFile(program, filepath.Join(tree, "selvedge.exe"), 0o755); err != nil {
			return err
		}
		return writeLicences(ctx, t, tree)
	}
	if err := copyFile(program, filepath.Join(tree, "bin", "selvedge"), 0o755); err != nil {
		return err
	}
	host, err := filepath.Abs(host)
	if err != nil {
		return err
	}
	if _, err := commandOutput(ctx, nil, host, "man", filepath.Join(tree, "share", "man", "man1")); err != nil {
		return err
	}
	for shell, file := range map[string]string{"bash": "bash-completion/completions/selvedge", "zsh": "zsh/site-functions/_selvedge",
		"fish": "fish/vendor_completions.d/selvedge.fish"} {
		text, err := commandOutput(ctx, nil, host, "completion", shell)
		if err != nil {
			return err
		}
		if err := writeFile(filepath.Join(tree, "share", filepath.FromSlash(file)), text+"\n"); err != nil {
			return err
		}
	}
	return writeLicences(ctx, t, filepath.Join(tree, "share", "doc", "selvedge"))
}

// writeFile writes a file, and creates its folder if necessary.
func writeFile(file, text string) error {
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	return os.WriteFile(file, []byte(text), 0o644)
}

func copyFile(from, to string, mode os.FileMode) (err error) {
	if err := os.MkdirAll(filepath.Dir(to), 0o755); err != nil {
		return err
	}
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }()
	out, err := os.OpenFile(to, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, mode)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close())
}
