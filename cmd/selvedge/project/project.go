// Package project translates between a project folder and the definition of an application: one JSON value that declares what a fabric holds.
//
// Load reads the manifest, selvedge.yaml, and the files beside it, and reports all problems at once, each with its file and line.
// Export is its inverse: loading the exported files gives the same definition. Only imports in source code may lead
// out of the folder, and nothing is written outside it.
//
// The package checks only syntax and structure. The server checks the semantics, and Project.Locate maps its findings to files and lines.
//
// A folder can hold collection schemas, server-side functions, migrations, initial rows (seed files) and a static website (the site).
// `selvedge apply` sends its definition to the server, which changes the fabric to match.
package project

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/selvedge-db/selvedge/cmd/selvedge/bundle"
)

// Files with a fixed name in a project folder.
const (
	ManifestFile = "selvedge.yaml"
	SchemaFile   = "selvedge.schema.json"
)

// object is a decoded JSON object, with json.Number for numbers.
type object = map[string]any

// Position is a place in a project. Line is 0 for a whole file.
type Position struct {
	File string `json:"file"`
	Line int    `json:"line,omitempty"`
}

// Problem is a mistake in a project.
type Problem struct {
	Position
	Message string `json:"message"`
}

func (p Problem) String() string {
	if p.Line == 0 {
		return p.File + ": " + p.Message
	}
	return fmt.Sprintf("%s:%d: %s", p.File, p.Line, p.Message)
}

// Problems is the error of a project with mistakes.
type Problems []Problem

// maxShownProblems keeps a seed file with one mistake in every row from flooding the terminal.
const maxShownProblems = 50

func (list Problems) Error() string {
	lines := []string{"the project has a problem:"}
	if len(list) > 1 {
		lines[0] = fmt.Sprintf("the project has %d problems:", len(list))
	}
	for _, p := range list[:min(len(list), maxShownProblems)] {
		lines = append(lines, p.String())
	}
	if len(list) > maxShownProblems {
		lines = append(lines, fmt.Sprintf("and %d more", len(list)-maxShownProblems))
	}
	return strings.Join(lines, "\n")
}

// Err returns the distinct problems in the order of files and lines, or nil if there are none.
func (list Problems) Err() error {
	if len(list) == 0 {
		return nil
	}
	slices.SortFunc(list, func(a, b Problem) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line), cmp.Compare(a.Message, b.Message))
	})
	return slices.Compact(list)
}

// Project is a loaded folder.
type Project struct {
	Dir      string
	Fabric   string   // the fabric that the manifest names, or ""
	Edition  int      // the edition that the manifest names, or 0
	Inputs   []string // the files that were read: absolute, or relative to Dir
	Warnings Problems // files that are left out, and assumptions made in parsing others

	definition    object              // with its variables unexpanded
	secrets       object              // the options of each secret
	envFile       string              // the env file that the manifest names, or ""
	devEnv        object              // the values of variables under selvedge dev
	publicConfig  object              // with its variables unexpanded; nil for none
	functionFiles map[string]string   // the source file of each function
	positions     map[string]Position // by pathKey of a path in the definition

	builder        *bundle.Builder
	bundledModules map[string][]string // by function, the shared modules that the builder has made
}

func pathKey(path ...string) string { return strings.Join(path, "\x00") }

// position finds the source of the longest known prefix of a path in the definition.
func (p *Project) position(path ...string) Position {
	for n := len(path); n > 0; n-- {
		if at, ok := p.positions[pathKey(path[:n]...)]; ok {
			return at
		}
	}
	return Position{File: ManifestFile}
}

// Locate turns a message about a path in the definition into a problem with a file and a line.
func (p *Project) Locate(path []string, message string) Problem {
	at := p.position(path...)
	if at.File == ManifestFile && len(path) > 0 {
		message = strings.Join(path, ".") + ": " + message
	}
	return p.newProblem(at, message)
}

// newProblem returns a problem whose file path includes p.Dir, so that terminals and editors can open it.
func (p *Project) newProblem(at Position, message string) Problem {
	at.File = filepath.Join(p.Dir, filepath.FromSlash(at.File))
	return Problem{at, message}
}

// HasSite reports whether the project has a static website.
func (p *Project) HasSite() bool {
	return len(asObject(p.definition["files"]))+len(asObject(asObject(p.definition["site"])["handlers"])) > 0
}

// loader is the state of one Load.
type loader struct {
	*Project
	root          *os.Root
	explicitFiles map[string]bool // the files that the manifest names, which the scan of the folder (discover) skips
	bytesRead     int64           // limited by maxProjectBytes
	outline       bool            // nothing is bundled
	problems      Problems
}

func (l *loader) failf(at Position, format string, args ...any) {
	l.problems = append(l.problems, l.newProblem(at, fmt.Sprintf(format, args...)))
}

// CheckFolder returns an error unless dir has a manifest.
func CheckFolder(dir string) error {
	if info, err := os.Stat(dir); err == nil && !info.IsDir() {
		return fmt.Errorf("%s is a file; name the folder that contains %s", dir, ManifestFile)
	}
	if _, err := os.Stat(filepath.Join(dir, ManifestFile)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, misspelling := range []string{"selvedge.yml", "selvedge.yaml.txt"} {
		if _, err := os.Stat(filepath.Join(dir, misspelling)); err == nil {
			return fmt.Errorf("rename %s to %s", filepath.Join(dir, misspelling), ManifestFile)
		}
	}
	return fmt.Errorf("%s does not exist; selvedge init creates a project, and selvedge pull exports one from a fabric", filepath.Join(dir, ManifestFile))
}

func openLoader(dir string) (*loader, error) {
	if err := CheckFolder(dir); err != nil {
		return nil, err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	return &loader{Project: &Project{Dir: dir, functionFiles: map[string]string{}, positions: map[string]Position{}}, root: root,
		explicitFiles: map[string]bool{}}, nil
}

// DeclaredFabric returns the fabric that a folder's manifest names, even if the project has problems, or "".
func DeclaredFabric(dir string) string { return asString(peekManifest(dir)["fabric"]) }

// peekManifest returns the parsable part of a folder's manifest, and ignores all problems.
func peekManifest(dir string) object {
	l, err := openLoader(dir)
	if err != nil {
		return nil
	}
	defer func() { _ = l.root.Close() }()
	return l.readManifest()
}

// Load reads a project folder. Mistakes in its files give an error of the type Problems.
func Load(dir string) (*Project, error) { return Reload(dir, &bundle.Builder{}) }

// Reload is like Load, but bundles only what has changed since the builder was last used for this folder.
func Reload(dir string, builder *bundle.Builder) (*Project, error) {
	return loadFolder(dir, builder, false)
}

// LoadOutline is like Load, but leaves out the code that would be bundled, so it needs no npm packages. The result is only for Generate.
func LoadOutline(dir string) (*Project, error) { return loadFolder(dir, &bundle.Builder{}, true) }

func loadFolder(dir string, builder *bundle.Builder, outline bool) (*Project, error) {
	l, err := openLoader(dir)
	if err != nil {
		return nil, err
	}
	defer func() { _ = l.root.Close() }()
	if l.definition = l.readManifest(); l.definition == nil {
		return nil, l.problems.Err()
	}
	l.Fabric, _ = popMember(l.definition, "fabric").(string)
	l.Edition, _ = strconv.Atoi(fmt.Sprint(l.definition["edition"])) // the schema admits only whole numbers
	l.loadEnvFileName()
	l.loadDevEnv()
	l.collectExplicitFiles()
	l.loadSecrets()
	builder.Refresh()
	l.builder, l.bundledModules, l.outline = builder, map[string][]string{}, outline
	l.loadModules()
	for _, kind := range namedSources() {
		l.loadSources(kind)
	}
	l.Inputs = append(l.Inputs, builder.PackageFiles()...)
	l.loadMigrations()
	l.loadSeed()
	l.loadSite()
	l.Inputs = append(l.Inputs, builder.ExtendedConfigs()...)
	l.loadSignIn()
	if err := l.problems.Err(); err != nil {
		return nil, err
	}
	l.warnAboutSkippedFiles()
	maps.DeleteFunc(l.definition, func(_ string, v any) bool { return isEmpty(v) })
	return l.Project, nil
}

func isEmpty(v any) bool {
	switch v := v.(type) {
	case object:
		return len(v) == 0
	case []any:
		return len(v) == 0
	}
	return v == nil
}

// asObject returns v as an object, or an empty object if v has another type. Schema validation reports wrong types.
func asObject(v any) object {
	if o, ok := v.(object); ok {
		return o
	}
	return object{}
}

func asList(v any) []any {
	list, _ := v.([]any)
	return list
}

func asString(v any) string {
	text, _ := v.(string)
	return text
}

// popMember removes a member and returns its value.
func popMember(o object, name string) any {
	v := o[name]
	delete(o, name)
	return v
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// decodeObject decodes a JSON object, with json.Number for numbers so that no digits are lost.
func decodeObject(text []byte) (object, error) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	var v any
	err := decoder.Decode(&v)
	return asObject(v), err
}
