package project

import (
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// An add-on is a set of source files with a part of a manifest. `selvedge init --add` copies it into a project, whose owner then
// maintains it. The manual calls it a module; here that word means a shared package of functions (modules.go).

//go:embed all:addons
var addons embed.FS

// addonList is the file in which a template names its add-ons.
const addonList = ".addons"

// Addons lists the names of the add-ons.
func Addons() (names []string) {
	entries, _ := addons.ReadDir("addons") // the folder is embedded
	for _, entry := range entries {
		names = append(names, entry.Name())
	}
	return names
}

// ErrUnknownAddon means that no add-on has the given name.
var ErrUnknownAddon = errors.New("unknown module")

// readAddon returns the source files of an add-on, and its part of the manifest.
func readAddon(name string) (sources Files, manifest []byte, err error) {
	if !slices.Contains(Addons(), name) {
		return nil, nil, fmt.Errorf("%w %q%s", ErrUnknownAddon, name, suggest(name, Addons()))
	}
	sources = Files{}
	err = sources.copyFrom(addons, "addons/"+name, "")
	manifest = sources[ManifestFile]
	delete(sources, ManifestFile)
	return sources, manifest, err
}

// includeAddons adds the add-ons that a template names. The template's own files and declarations win.
func (f Files) includeAddons() error {
	names := strings.Fields(string(f[addonList]))
	delete(f, addonList)
	for _, name := range names {
		sources, manifest, err := readAddon(name)
		if err != nil {
			return err
		}
		if f[ManifestFile], _, err = mergeManifest(f[ManifestFile], manifest); err != nil {
			return err
		}
		for file, content := range sources {
			if f[file] == nil {
				f[file] = content
			}
		}
	}
	return nil
}

// Add adds an add-on to f, which holds at least the manifest of the project in dir. It fails if f or dir already has one of the
// add-on's files or names.
func (f Files) Add(dir, name string) error {
	sources, manifest, err := readAddon(name)
	if err != nil {
		return err
	}
	merged, clashes, err := mergeManifest(f[ManifestFile], manifest)
	if err != nil {
		return fmt.Errorf("cannot add %s to %s: %w", name, filepath.Join(dir, ManifestFile), err)
	}
	for _, file := range sources.Names() {
		for _, rival := range rivalsOf(file) {
			if _, err := os.Lstat(filepath.Join(dir, rival)); f[rival] != nil || !errors.Is(err, fs.ErrNotExist) {
				clashes = append(clashes, rival)
			}
		}
	}
	if len(clashes) > 0 {
		return fmt.Errorf("nothing was written to %s, because the module %s needs names that the project has: %s; rename them, unless the module is there already",
			dir, name, strings.Join(clashes, ", "))
	}
	f[ManifestFile] = merged
	for file, content := range sources {
		f[file] = content
	}
	return nil
}

// rivalsOf returns a file, and the files that would declare the same object with another extension.
func rivalsOf(file string) (rivals []string) {
	for _, kind := range namedSources() {
		if path.Dir(file) == kind.section {
			for _, extension := range kind.extensions {
				rivals = append(rivals, strings.TrimSuffix(file, path.Ext(file))+extension)
			}
			return rivals
		}
	}
	return []string{file}
}

// Existing returns the manifest of the project in dir, for Add. It fails if the project has problems.
func Existing(dir string) (Files, error) {
	if _, err := LoadOutline(dir); err != nil {
		return nil, err
	}
	manifest, err := os.ReadFile(filepath.Join(dir, ManifestFile))
	return Files{ManifestFile: manifest}, err
}
