package project

import (
	"cmp"
	"encoding/base64"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/selvedge-db/selvedge/cmd/selvedge/bundle"
)

// A project folder has a manifest, selvedge.yaml, and source files such as functions/checkout.ts. The server takes a single JSON value, the
// definition. This file adds the text of each source file to the options that the manifest has under the same name. A file that the manifest
// does not mention gets an entry of its own. l.positions records where each part came from, for error messages.

// bundleError matches FILE:LINE:COLUMN: MESSAGE.
var bundleError = regexp.MustCompile(`^(.+?):(\d+):\d+: (.*)`)

// sourceKind describes objects whose source text is in a file of its own.
type sourceKind struct {
	section     string   // in the definition; also the name of the folder
	sourceField string   // the field of the object that holds the source text
	extensions  []string // the first is the default, for an object without a language
}

// namedSources lists the kinds whose section of the definition is a map keyed by name. Migrations are a list.
func namedSources() []sourceKind {
	return []sourceKind{
		{"functions", "code", []string{".js", ".ts", ".mjs", ".mts", ".wasm"}},
		{"pipelines", "program", []string{".sql"}},
		{"queries", "query", []string{".c8ql"}}, // C8QL is the query language
	}
}

func migrationSource() sourceKind {
	return sourceKind{"migrations", "code", []string{".c8ql", ".js", ".ts", ".mjs", ".mts"}}
}

// loadSources joins the options in the manifest with the files of a folder.
func (l *loader) loadSources(kind sourceKind) {
	section, found := asObject(l.definition[kind.section]), l.discover(kind.section, kind.extensions)
	for name, file := range found {
		if _, declared := section[name]; !declared {
			section[name], l.positions[pathKey(kind.section, name)] = object{}, Position{File: file}
		}
	}
	var bundled []object
	if kind.section == "functions" && !l.outline {
		bundled = l.prepareFunctions(section, found)
	}
	for _, name := range sortedKeys(section) {
		if file := l.loadSource(kind, name, name, asObject(section[name]), found); file != "" && kind.section == "functions" {
			l.functionFiles[name] = file
		}
	}
	limitSourceMaps(bundled)
	l.definition[kind.section] = section
}

// loadSource puts the source text of an object into its options, and returns the file that it came from, if any.
// key is the object's name or index in its section.
func (l *loader) loadSource(kind sourceKind, key, name string, options object, discovered map[string]string) string {
	at := l.position(kind.section, key, "file")
	explicitFile, verbatim := asString(popMember(options, "file")), popMember(options, "verbatim") == true
	_, inline := options[kind.sourceField]
	file := cmp.Or(explicitFile, discovered[name])
	_, extension := splitName(file)
	switch {
	case inline && file != "":
		l.failf(at, "%s has both %q in the manifest and the file %s; remove one of them", name, kind.sourceField, file)
	case inline:
	case explicitFile != "" && discovered[name] != "":
		l.failf(at, "%s has both the files %s and %s; remove one of them", name, explicitFile, discovered[name])
	case file == "":
		l.failf(at, "%s has no source: create %s/%s with one of the extensions %s, or set \"file\"%s",
			name, kind.section, name, strings.Join(kind.extensions, ", "), didYouMean(name, sortedKeys(discovered)))
	case !slices.Contains(kind.extensions, extension):
		l.failf(at, "%s must end with %s", file, strings.Join(kind.extensions, ", "))
	case kind.sourceField == "code" && (options["language"] != nil || options["sourceMap"] != nil):
		l.failf(at, "the language and the source map of %s follow from %s; remove them from the manifest", name, file)
	default:
		file = cleanPath(file)
		l.positions[pathKey(kind.section, key, kind.sourceField)] = Position{File: file}
		source := l.readSource(kind, file, verbatim, at)
		options[kind.sourceField] = source.Code
		if kind.sourceField == "code" && (source.Language != "js" || kind.section == "migrations") {
			options["language"] = source.Language
		}
		if source.SourceMap != "" {
			options["sourceMap"] = source.SourceMap
		}
		l.addModules(name, options, source.Modules)
		return file
	}
	return ""
}

// readSource reads a source file, and bundles the imports of a script unless it is verbatim. reference is the place that names the file.
func (l *loader) readSource(kind sourceKind, file string, verbatim bool, reference Position) bundle.Result {
	_, extension := splitName(file)
	source := bundle.Result{Language: strings.TrimPrefix(extension[1:], "m")}
	script := source.Language == "js" || source.Language == "ts"
	switch {
	case source.Language == "wasm":
		module, _ := l.read(file, reference)
		source.Code = base64.StdEncoding.EncodeToString(module)
	case verbatim:
		source.Code = l.readVerbatim(file, reference)
		if _, err := l.root.Lstat(file + ".map"); err == nil && script {
			source.SourceMap = l.readVerbatim(file+".map", reference)
		}
	case script:
		bundled := l.bundle(l.bundlerOf(kind), file, reference)
		source.Modules = bundled.Modules
		if source.Code, source.SourceMap = bundled.Code, bundled.SourceMap; source.SourceMap != "" {
			source.Language = "js"
		}
	default:
		text, _ := l.readText(file, reference)
		source.Code = string(text)
	}
	if !verbatim {
		// A checkout on Windows must not count as a change, which could restart a pipeline.
		source.Code = strings.ReplaceAll(source.Code, "\r\n", "\n")
	}
	return source
}

func (l *loader) readVerbatim(file string, reference Position) string {
	text, _ := l.read(file, reference)
	if !utf8.Valid(text) {
		l.failf(Position{File: file}, "a verbatim file must be UTF-8")
	}
	return string(text)
}

// bundle runs the bundler on a file, and records its input files and its errors.
func (l *loader) bundle(build func(root, file string) (bundle.Result, error), file string, reference Position) bundle.Result {
	if !l.addInput(file, reference) || l.outline {
		return bundle.Result{}
	}
	result, err := build(l.Dir, file)
	if err != nil && l.lacksInstall(err) {
		l.failf(Position{File: PackageFile}, "packages are missing; run npm install in the folder of this file (npm comes with Node.js)")
	} else if err != nil {
		for message := range strings.SplitSeq(err.Error(), "\n") {
			at := Position{File: file}
			if m := bundleError.FindStringSubmatch(message); m != nil {
				at.File, message = m[1], m[3]
				at.Line, _ = strconv.Atoi(m[2]) // the pattern admits only digits
			}
			l.failf(at, "%s", message)
		}
	}
	l.Inputs = append(l.Inputs, result.Inputs...)
	return result
}

// migrationNumber returns the number with which a name begins, or -1.
func migrationNumber(name string) int64 {
	number, err := strconv.ParseInt(name[:len(name)-len(strings.TrimLeft(name, "0123456789"))], 10, 64)
	if err != nil {
		return -1
	}
	return number
}

// loadMigrations takes the migrations that the manifest lists, and then the other files in the order of their numbers.
// A list that only declares runIn or writes, in the order of the numbers, moves no migration.
func (l *loader) loadMigrations() {
	kind := migrationSource()
	list, found := asList(l.definition[kind.section]), l.discover(kind.section, kind.extensions)
	listed, inNumberOrder, last := map[string]bool{}, len(list) > 0, int64(-1)
	for _, options := range list {
		name := asString(asObject(options)["name"])
		inNumberOrder = inNumberOrder && (asObject(options)["runIn"] != nil || asObject(options)["writes"] != nil) && migrationNumber(name) > last
		listed[name], last = true, migrationNumber(name)
	}
	names := slices.DeleteFunc(sortedKeys(found), func(name string) bool { return listed[name] })
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(migrationNumber(a), migrationNumber(b)) })
	for i, name := range names {
		at := Position{File: found[name]}
		if number := migrationNumber(name); number < 0 {
			l.failf(at, "the name of a migration must begin with its number, as in 001-%s", name)
		} else if i > 0 && number == migrationNumber(names[i-1]) {
			l.failf(at, "%s has the same number, so their order is undefined; renumber the one that has not run", found[names[i-1]])
		}
		l.positions[pathKey(kind.section, strconv.Itoa(len(list)))] = at
		list = append(list, object{"name": name})
	}
	if inNumberOrder {
		list = l.sortMigrations(list)
	}
	for i, item := range list {
		options, index := asObject(item), strconv.Itoa(i)
		if name := asString(options["name"]); name != "" {
			l.loadSource(kind, index, name, options, found)
		} else {
			l.failf(l.position(kind.section, index), "a migration needs a name")
		}
	}
	l.definition[kind.section] = list
}

// sortMigrations orders migrations by their numbers. Their positions follow them.
func (l *loader) sortMigrations(list []any) []any {
	order := make([]int, len(list))
	for i := range order {
		order[i] = i
	}
	number := func(i int) int64 { return migrationNumber(asString(asObject(list[i])["name"])) }
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(number(a), number(b)) })
	sorted, moved := make([]any, len(list)), map[string]Position{}
	for to, from := range order {
		sorted[to] = list[from]
		for key, at := range l.positions {
			if rest, ok := strings.CutPrefix(key, pathKey("migrations", strconv.Itoa(from))); ok && (rest == "" || strings.HasPrefix(rest, pathKey("", ""))) {
				moved[pathKey("migrations", strconv.Itoa(to))+rest] = at
				delete(l.positions, key)
			}
		}
	}
	maps.Copy(l.positions, moved)
	return sorted
}
