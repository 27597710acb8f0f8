package project

import (
	"bytes"
	"embed"
	"encoding/json"
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/client/js"
	"github.com/selvedge-db/selvedge/cmd/selvedge/typegen"
)

//go:embed all:templates
var templates embed.FS

var validFabricName = regexp.MustCompile(`^[A-Za-z][\w-]{0,63}$`)

// Templates lists the names of the templates.
func Templates() (names []string) {
	entries, _ := templates.ReadDir("templates") // the folder is embedded
	for _, entry := range entries {
		names = append(names, entry.Name())
	}
	return names
}

// Template returns the files of a new project. If the template's manifest (selvedge.yaml) says "fabric: app", the fabric is renamed
// to projectName, provided that this is a valid fabric name.
func Template(template, projectName string) (Files, error) {
	if !slices.Contains(Templates(), template) {
		return nil, fmt.Errorf("unknown template %q%s", template, suggest(template, Templates()))
	}
	files := Files{}
	err := files.copyFrom(templates, "templates/"+template, "")
	if err == nil {
		err = files.includeAddons()
	}
	if validFabricName.MatchString(projectName) && !strings.EqualFold(projectName, "null") {
		files[ManifestFile] = bytes.Replace(files[ManifestFile], []byte("\nfabric: app\n"), []byte("\nfabric: "+projectName+"\n"), 1)
	}
	return files, err
}

// Generate writes and lists the files that editors read: the TypeScript types and the schema of the manifest.
func (p *Project) Generate() ([]string, error) {
	definition, err := json.Marshal(p.definition)
	if err != nil {
		return nil, err
	}
	files, err := typegen.Files(definition, p.functionFiles)
	if err != nil {
		return nil, fmt.Errorf("types: %w", err)
	}
	schema, err := json.MarshalIndent(manifestSchema(), "", "  ")
	if err != nil {
		return nil, err
	}
	files[SchemaFile] = append(schema, '\n')
	names := sortedKeys(files)
	if err := addClientTypes(files, p.Edition); err != nil {
		return nil, err
	}
	return names, Files(files).Write(p.Dir, true)
}

// addClientTypes copies the sources of the JavaScript client into the project, so that tsc can check types without npm install.
// A stale copy never ends up in a web page's bundle, because the bundler ignores tsconfig.json paths that end with .d.ts.
func addClientTypes(files Files, edition int) error {
	for _, entry := range []string{"index", "offline", "react", "testing"} {
		files[".selvedge/"+entry+".d.ts"] = typegen.ClientEntry(entry, edition)
	}
	return files.copyFrom(js.Sources, "src", ".selvedge/client")
}

func (f Files) copyFrom(source embed.FS, from, to string) error {
	return fs.WalkDir(source, from, func(file string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			f[path.Join(to, strings.TrimPrefix(file, from+"/"))], err = source.ReadFile(file)
		}
		return err
	})
}
