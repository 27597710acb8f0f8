package project

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
)

// A project folder declares a fabric's configuration and code, in a manifest and source files, and `selvedge apply` deploys it. This file
// writes such a folder, for example when `selvedge pull` downloads a fabric's definition into one that already has the user's files.

// Files maps paths in a project folder, with slashes, to contents.
type Files map[string][]byte

// ErrConflict means that a write would overwrite files that have different contents.
var ErrConflict = errors.New("these files exist with other contents")

// Names lists the paths in order.
func (f Files) Names() []string { return sortedKeys(f) }

// Write stores the files below dir, which it creates. Unless overwrite is set, it writes nothing if one
// of them exists with other contents. It follows no link out of dir, and does not touch unchanged files.
func (f Files) Write(dir string, overwrite bool) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	var missing, different []string
	for _, file := range f.Names() {
		switch info, err := root.Lstat(file); {
		case errors.Is(err, fs.ErrNotExist):
			missing = append(missing, file)
		case err != nil:
			return fmt.Errorf("cannot write %s in %s: %w", file, dir, causeOf(err))
		case !info.Mode().IsRegular():
			return fmt.Errorf("cannot write %s in %s: a folder or a link has that name; move it away", file, dir)
		default:
			if old, err := root.ReadFile(file); err != nil || !bytes.Equal(old, f[file]) {
				different = append(different, file)
			}
		}
	}
	if len(different) > 0 && !overwrite {
		return fmt.Errorf("nothing was written to %s, because %w: %s", dir, ErrConflict, strings.Join(different, ", "))
	}
	// The manifest comes last, so that an interrupted write to a new folder leaves no partial project to apply.
	pending := append(missing, different...)
	if i := slices.Index(pending, ManifestFile); i >= 0 {
		pending = append(slices.Delete(pending, i, i+1), ManifestFile)
	}
	for _, file := range pending {
		if err := replaceFile(root, file, f[file]); err != nil {
			return fmt.Errorf("cannot write %s in %s: %w", file, dir, causeOf(err))
		}
	}
	return nil
}

// replaceFile writes through a temporary file, so that a full disk does not destroy the old contents.
func replaceFile(root *os.Root, file string, content []byte) error {
	if err := root.MkdirAll(path.Dir(file), 0o755); err != nil {
		return err
	}
	temporary := path.Join(path.Dir(file), "."+rand.Text())
	err := root.WriteFile(temporary, content, 0o644)
	if err == nil {
		err = root.Rename(temporary, file)
	}
	if err != nil {
		_ = root.Remove(temporary) // it may not exist
	}
	return err
}

// SupersededSources lists the source files in dir that writing f would displace. A fabric stores only bundled code, so a pull could put
// functions/a.js beside its source functions/a.ts. It would also drop the manifest's "scripts", which name the sources of the static website's
// bundles.
func (f Files) SupersededSources(dir string) (sources []string) {
	scripts := asObject(peekManifest(dir)["scripts"])
	for _, sitePath := range sortedKeys(scripts) {
		sources = append(sources, asString(scripts[sitePath]))
	}
	stem := func(file string) string { return strings.TrimSuffix(file, path.Ext(file)) }
	written := map[string]bool{}
	for file := range f {
		written[stem(file)] = strings.HasPrefix(file, "functions/")
	}
	return append(sources, slices.DeleteFunc(f.Leftovers(dir), func(file string) bool { return !written[stem(file)] })...)
}

// Leftovers lists the files in dir that `selvedge apply` would deploy, but that are not among f.
func (f Files) Leftovers(dir string) []string {
	return slices.DeleteFunc(sortedKeys(Scan(dir, nil)), func(file string) bool {
		_, known := f[file]
		// The definition of a fabric has no migrations or seed data, so these are never among f.
		// Companions (documentation, source maps, type declarations, tests) are deployed only as files of the static website.
		return known || strings.HasPrefix(file, "migrations/") || strings.HasPrefix(file, "seed/") ||
			!inContentFolder(file) || isCompanion(file) && !strings.HasPrefix(file, publicFolder+"/")
	})
}
