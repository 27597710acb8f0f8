package project

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// A project is a folder with an application's manifest (selvedge.yaml), code and data, which Load reads. To redeploy when a file is saved,
// the CLI polls the folder with Scan and compares the snapshots.

// Snapshot has the size and the modification time of each file that can affect a project, by its path.
type Snapshot map[string]fileVersion

type fileVersion struct{ size, modified int64 }

func inContentFolder(file string) bool {
	folder, _, _ := strings.Cut(file, "/")
	return slices.Contains([]string{"functions", "pipelines", "queries", "migrations", "seed", publicFolder}, folder)
}

// isSource reports whether code might import a file, or a manifest name it. Scan has to guess, because a failed Load lists no inputs.
func isSource(file string) bool {
	_, extension := splitName(file)
	return !strings.HasSuffix(file, ".d.ts") && file != SchemaFile &&
		slices.Contains(strings.Fields(".yaml .js .mjs .cjs .jsx .ts .mts .cts .tsx .json .jsonl .csv .css .html .wasm .sql .c8ql"), extension)
}

// Scan takes a snapshot of the project files in dir and of inputs, the files that the last Load has read. It leaves out other files, such
// as a log or a database's data folder, and those that it cannot read, which Load reports.
func Scan(dir string, inputs []string) Snapshot {
	snapshot := Snapshot{}
	record := func(file string) {
		onDisk := file
		if !filepath.IsAbs(file) {
			onDisk = filepath.Join(dir, filepath.FromSlash(file))
		}
		if info, err := os.Stat(onDisk); err == nil {
			snapshot[file] = fileVersion{info.Size(), info.ModTime().UnixNano()}
		}
	}
	_ = fs.WalkDir(os.DirFS(dir), ".", func(file string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil || file == ".":
		case entry.IsDir() && isIgnored(entry.Name()):
			return fs.SkipDir
		case !entry.IsDir() && !isIgnored(entry.Name()) && (inContentFolder(file) || isSource(file)):
			record(file)
		}
		return nil
	})
	record("node_modules")           // changes when a missing package is installed
	absolute, _ := filepath.Abs(dir) // without it, absolute inputs keep their own paths
	for _, file := range inputs {
		if relative, err := filepath.Rel(absolute, file); err == nil && filepath.IsLocal(relative) {
			file = filepath.ToSlash(relative)
		}
		if _, recorded := snapshot[file]; !recorded {
			record(file)
		}
	}
	return snapshot
}
