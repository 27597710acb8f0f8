package main

import (
	"archive/tar"
	"archive/zip"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
)

// writeArchive packs a folder. In the archive, the folder is named after the
// archive file.
func writeArchive(file, tree string, r release) error {
	return create(file, func(out io.Writer) error {
		packed := gzip.NewWriter(out)
		files := tar.NewWriter(packed)
		err := addTree(files, tree, strings.TrimSuffix(filepath.Base(file), ".tar.gz"), r)
		return errors.Join(err, files.Close(), packed.Close())
	})
}

// addTree adds the files of a normalized folder below a name, in sorted order and owned by root.
func addTree(files *tar.Writer, tree, name string, r release) error {
	return filepath.WalkDir(tree, func(file string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(tree, file)
		if err != nil || rel == "." && name == "" {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		h := tar.Header{Typeflag: tar.TypeReg, Name: path.Join(name, filepath.ToSlash(rel)), Size: info.Size(), Mode: int64(info.Mode().Perm()), ModTime: r.time, Uname: "root", Gname: "root"}
		if d.IsDir() {
			h.Typeflag, h.Name, h.Size = tar.TypeDir, h.Name+"/", 0
		}
		if err := files.WriteHeader(&h); err != nil || d.IsDir() {
			return err
		}
		return copyTo(files, file)
	})
}

// normalizeTree gives all files in a folder the time of the commit, and modes that do not depend on the umask: 0755 for
// folders and programs, 0644 for all others.
func normalizeTree(tree string, r release) error {
	return filepath.WalkDir(tree, func(file string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		mode := fs.FileMode(0o644)
		if d.IsDir() || info.Mode()&0o100 != 0 {
			mode = 0o755
		}
		return errors.Join(os.Chmod(file, mode), os.Chtimes(file, r.time, r.time))
	})
}

func writeZip(file, tree string, r release) error {
	return create(file, func(out io.Writer) error {
		files := zip.NewWriter(out)
		top := strings.TrimSuffix(filepath.Base(file), ".zip")
		err := filepath.WalkDir(tree, func(file string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				return err
			}
			rel, err := filepath.Rel(tree, file)
			if err != nil {
				return err
			}
			entry, err := files.CreateHeader(&zip.FileHeader{Name: path.Join(top, filepath.ToSlash(rel)), Method: zip.Deflate, Modified: r.time})
			if err != nil {
				return err
			}
			return copyTo(entry, file)
		})
		return errors.Join(err, files.Close())
	})
}

func copyTo(out io.Writer, file string) error {
	in, err := os.Open(file)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }()
	_, err = io.Copy(out, in)
	return err
}

func create(file string, write func(io.Writer) error) error {
	out, err := os.Create(file)
	if err != nil {
		return err
	}
	return errors.Join(write(out), out.Close())
}

const checksumsFile = "SHA256SUMS"

// listResults lists the release artifacts in the output folder, sorted by name.
func listResults(out string) ([]string, error) {
	return filepath.Glob(filepath.Join(out, "selvedge?[0-9]*"))
}

// clean creates the output folder and removes earlier artifacts from it.
func clean(out string) error {
	if err := os.MkdirAll(out, 0o755); err != nil {
		return err
	}
	files, err := listResults(out)
	if err != nil {
		return err
	}
	for _, f := range append(files, filepath.Join(out, checksumsFile)) {
		if err := os.Remove(f); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// writeChecksums writes the checksums of the results as `sha256sum --check` reads them.
func writeChecksums(out string) error {
	files, err := listResults(out)
	if err != nil {
		return err
	}
	var text strings.Builder
	for _, f := range files {
		hash := sha256.New()
		if err := copyTo(hash, f); err != nil {
			return err
		}
		fmt.Fprintf(&text, "%s  %s\n", hex.EncodeToString(hash.Sum(nil)), filepath.Base(f))
	}
	fmt.Print(text.String())
	return os.WriteFile(filepath.Join(out, checksumsFile), []byte(text.String()), 0o644)
}
