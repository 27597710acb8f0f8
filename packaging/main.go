// Command packaging builds what people install: an archive for each platform, packages for Debian and Red Hat systems, and
// container images, with their checksums.
//
// Two runs on one commit with one version of Go give the same bytes: all files have the time of the commit. A commit with a
// tag vVERSION gives packages of that version. Others add the time of the commit, so that a later commit is an upgrade.
//
// It runs in its own folder. It needs git, and a host that can run selvedge, which generates the man pages.
// The packages are not signed.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
)

// root is the folder of the repository.
const root = ".."

const allPlatforms = "linux/amd64,linux/arm64,darwin/amd64,darwin/arm64,windows/amd64,windows/arm64"

func main() {
	out := flag.String("out", filepath.Join(root, "dist"), "folder for the results; earlier ones in it are removed")
	platforms := flag.String("platforms", allPlatforms, "target platforms, as a comma-separated list of OS/ARCHITECTURE")
	binary := flag.String("binary", "", "package this binary for the host platform instead of building one")
	debOnly := flag.Bool("deb", false, "for Linux, make only the Debian package")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, *out, *platforms, *binary, *debOnly)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "packaging:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, out, platforms, binary string, debOnly bool) error {
	work, err := os.MkdirTemp("", "selvedge-packaging-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(work) }()
	host := target{runtime.GOOS, runtime.GOARCH}
	targets := []target{host}
	if binary == "" {
		if targets, err = parseTargets(platforms); err != nil {
			return err
		}
		if binary, err = build(ctx, host, work); err != nil {
			return err
		}
	}
	r, err := describeRelease(ctx, binary)
	if err != nil {
		return err
	}
	if err := clean(out); err != nil {
		return err
	}
	for _, t := range targets {
		program := binary
		if t != host {
			if program, err = build(ctx, t, work); err != nil {
				return err
			}
		}
		tree := filepath.Join(work, t.os+"_"+t.arch)
		err := stage(ctx, t, program, binary, tree)
		if err == nil {
			err = normalizeTree(tree, r)
		}
		if err == nil {
			err = pack(ctx, t, r, tree, out, debOnly)
		}
		if err != nil {
			return fmt.Errorf("%s/%s: %w", t.os, t.arch, err)
		}
	}
	for _, name := range []string{"kubernetes.yaml", "kubernetes-machines.yaml", "kubernetes-set.yaml"} {
		if err := copyFile(name, filepath.Join(out, "selvedge_"+r.version+"_"+name), 0o644); err != nil {
			return err
		}
	}
	return writeChecksums(out)
}

// pack builds the archive, packages and image of one platform.
func pack(ctx context.Context, t target, r release, tree, out string, debOnly bool) error {
	if debOnly && t.os == "linux" {
		return writePackages(ctx, t, r, tree, out, "deb")
	}
	name := filepath.Join(out, fmt.Sprintf("selvedge_%s_%s_%s", r.version, t.os, t.arch))
	if t.os == "windows" {
		return writeZip(name+".zip", tree, r)
	}
	if err := writeArchive(name+".tar.gz", tree, r); err != nil || t.os != "linux" {
		return err
	}
	if err := writePackages(ctx, t, r, tree, out, "deb", "rpm"); err != nil {
		return err
	}
	return writeImage(name+".image.tar", t, r, tree)
}

func parseTargets(list string) (out []target, err error) {
	for platform := range strings.SplitSeq(list, ",") {
		system, architecture, found := strings.Cut(platform, "/")
		if !found || !strings.Contains(","+allPlatforms+",", ","+platform+",") {
			return nil, fmt.Errorf("platform %q: want some of %s", platform, allPlatforms)
		}
		out = append(out, target{system, architecture})
	}
	return out, nil
}
