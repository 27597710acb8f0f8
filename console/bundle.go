package console

import (
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	esbuild "github.com/evanw/esbuild/pkg/api"
)

// The console is the admin web UI. The server bundles its JavaScript modules in memory, on first use.

// The frame (app/main.js, the shell around all pages) and each page (page.js) are bundled with the modules of their folder that
// they import, so that each loads in one request instead of forty. The modules of app that only pages import form one more
// bundle (app/parts.js), which the frame does not wait for.
//
// esbuild's own code splitting would emit a chunk for every combination of
// pages that share a module. Instead, each module is assigned to one bundle,
// which exports the module's names under aliases. Other bundles reach them
// through a facade: a generated module that re-exports them under their original names. The facade is also served at the module's address.
// Every module therefore has one instance, however it is imported.

const (
	frameFolder = "app"

	// The namespaces keep esbuild from reading the disk.
	sourceNamespace = "console"
	facadeNamespace = "facade"
	// outputDir is never written. It marks where the names of outputs begin.
	outputDir = "console-bundles"
)

// sharedModules are the modules of a page that other folders import. They stay
// out of its bundle, so that their importers do not load the whole page.
var sharedModules = []string{"pages/query/c8ql.js", "pages/query/schema.js"}

// module is one JavaScript file of the console.
type module struct {
	source  string
	exports []string
	imports []string // paths of static imports
	entry   string   // path of its bundle; its own path if it is served alone
}

// folder is the build of the frame or of one page.
type folder struct {
	path    string
	modules map[string]*module // by path; those of a page include the frame's
	outputs map[string]*file   // bundles, source maps and facades, by path
}

// lazyBuilds returns a function for each folder with modules that builds it
// once. A request then waits only for the folder that it needs.
func lazyBuilds(files map[string]*file) map[string]func() (*folder, error) {
	builds := map[string]func() (*folder, error){}
	for name := range files {
		dir := path.Dir(name)
		if !isModule(name) || builds[dir] != nil {
			continue
		}
		builds[dir] = sync.OnceValues(func() (*folder, error) {
			f := &folder{path: dir, modules: map[string]*module{}, outputs: map[string]*file{}}
			if dir != frameFolder {
				frame, err := builds[frameFolder]()
				if err != nil {
					return nil, err
				}
				maps.Copy(f.modules, frame.modules)
			}
			return f, f.bundle(files)
		})
	}
	return builds
}

// isModule excludes the libraries, which are bundled already, and theme.js,
// which is a classic script.
func isModule(name string) bool {
	return path.Ext(name) == ".js" && !strings.HasPrefix(name, "vendor/") && name != "app/theme.js"
}

func (f *folder) contains(name string) bool { return path.Dir(name) == f.path }

// bundle fills f.outputs from the folder's modules among files.
func (f *folder) bundle(files map[string]*file) error {
	for name, item := range files {
		if f.contains(name) && isModule(name) {
			f.modules[name] = &module{source: string(item.content), entry: name}
		}
	}
	if err := f.scan(); err != nil {
		return err
	}
	if f.path == frameFolder {
		f.assignBundle(frameFolder + "/parts.js")
		f.assignBundle(frameFolder + "/main.js") // last, so that it gets the modules that both import
	} else {
		f.assignBundle(f.path + "/page.js")
	}
	types := kinds() // content types, by file extension
	for name, m := range f.modules {
		if f.contains(name) && m.entry != name {
			f.outputs[name] = newFile([]byte(f.facade(name)), types[".js"])
		}
	}
	result, err := f.build(esbuild.BuildOptions{Sourcemap: esbuild.SourceMapLinked})
	for _, output := range result.OutputFiles {
		name, kind := outputName(output.Path), types[".js"]
		if path.Ext(name) == ".map" {
			kind = types[".json"]
		}
		f.outputs[name] = newFile(output.Contents, kind)
	}
	return err
}

// scan records the imports and exports of every module. It runs while each
// module is still its own bundle, so that every import is reported.
func (f *folder) scan() error {
	result, err := f.build(esbuild.BuildOptions{Metafile: true})
	if err != nil {
		return err
	}
	var meta struct {
		Outputs map[string]struct {
			Exports []string
			Imports []struct{ Path, Kind string }
		}
	}
	if err := json.Unmarshal([]byte(result.Metafile), &meta); err != nil {
		return fmt.Errorf("esbuild's metafile: %w", err)
	}
	for name, output := range meta.Outputs {
		m := f.modules[outputName(name)]
		m.exports = output.Exports
		for _, item := range output.Imports {
			if item.Kind == "import-statement" {
				m.imports = append(m.imports, strings.TrimPrefix(item.Path, Prefix))
			}
		}
	}
	return nil
}

// assignBundle puts the modules that an entry imports into its bundle. Shared modules stay alone, and so do those of a Web Worker, which
// cannot run a page's code.
func (f *folder) assignBundle(entry string) {
	members, unbundled := map[string]bool{}, map[string]bool{}
	f.collectImports(entry, members)
	for name := range f.modules {
		if strings.HasSuffix(name, "worker.js") || slices.Contains(sharedModules, name) {
			f.collectImports(name, unbundled)
		}
	}
	for name := range members {
		if !unbundled[name] {
			f.modules[name].entry = entry
		}
	}
}

// collectImports adds a module and its transitive static imports within the folder to a set.
func (f *folder) collectImports(name string, set map[string]bool) {
	if f.modules[name] == nil || set[name] || !f.contains(name) {
		return
	}
	set[name] = true
	for _, target := range f.modules[name].imports {
		f.collectImports(target, set)
	}
}

// build runs esbuild once, with every bundle of the folder as an entry point.
func (f *folder) build(options esbuild.BuildOptions) (esbuild.BuildResult, error) {
	for name, m := range f.modules {
		if f.contains(name) && m.entry == name {
			options.EntryPointsAdvanced = append(options.EntryPointsAdvanced,
				esbuild.EntryPoint{InputPath: Prefix + name, OutputPath: strings.TrimSuffix(name, ".js")})
		}
	}
	options.Bundle, options.Format, options.Charset = true, esbuild.FormatESModule, esbuild.CharsetUTF8
	options.Outdir = outputDir
	options.Plugins = []esbuild.Plugin{{Name: "console", Setup: func(b esbuild.PluginBuild) {
		b.OnResolve(esbuild.OnResolveOptions{Filter: "."}, f.resolve)
		b.OnLoad(esbuild.OnLoadOptions{Filter: "."}, f.load)
	}}}
	result := esbuild.Build(options)
	if len(result.Errors) > 0 {
		messages := esbuild.FormatMessages(result.Errors, esbuild.FormatMessagesOptions{Kind: esbuild.ErrorMessage})
		return result, fmt.Errorf("bundling failed: %s", strings.Join(messages, ""))
	}
	return result, nil
}

// resolve decides whether an import is bundled, goes through a facade or is
// left to the browser.
func (f *folder) resolve(args esbuild.OnResolveArgs) (esbuild.OnResolveResult, error) {
	name, absolute := strings.CutPrefix(args.Path, Prefix)
	if !absolute {
		name = path.Join(path.Dir(args.Importer), args.Path)
	}
	target := f.modules[name]
	static := target != nil && args.Kind == esbuild.ResolveJSImportStatement && args.Namespace == sourceNamespace
	switch {
	case args.Kind == esbuild.ResolveEntryPoint, static && target.entry == f.modules[args.Importer].entry:
		return esbuild.OnResolveResult{Path: name, Namespace: sourceNamespace}, nil
	case static && target.entry != name:
		return esbuild.OnResolveResult{Path: name, Namespace: facadeNamespace}, nil
	}
	return esbuild.OnResolveResult{Path: Prefix + name, External: true}, nil
}

// load returns the text of a facade or a module. An entry also exports the
// names of the other modules in its bundle.
func (f *folder) load(args esbuild.OnLoadArgs) (esbuild.OnLoadResult, error) {
	if args.Namespace == facadeNamespace {
		text := f.facade(args.Path)
		return esbuild.OnLoadResult{Contents: &text}, nil
	}
	var lines []string
	for name, m := range f.modules {
		if m.entry != args.Path || name == args.Path {
			continue
		}
		var names []string
		for _, export := range m.exports {
			names = append(names, export+" as "+alias(name, export))
		}
		lines = append(lines, reexport(names, name))
	}
	slices.Sort(lines) // every location must serve the same bytes under one ETag
	text := f.modules[args.Path].source + "\n" + strings.Join(lines, "")
	return esbuild.OnLoadResult{Contents: &text}, nil
}

// facade returns a module that re-exports the names of a module from its bundle.
func (f *folder) facade(name string) string {
	var names []string
	for _, export := range f.modules[name].exports {
		names = append(names, alias(name, export)+" as "+export)
	}
	return reexport(names, f.modules[name].entry)
}

func reexport(names []string, from string) string {
	return fmt.Sprintf("export { %s } from '%s%s'\n", strings.Join(names, ", "), Prefix, from)
}

// alias is the name under which a bundle exports a name of one of its modules.
func alias(module, export string) string {
	return export + "$" + strings.ReplaceAll(strings.TrimSuffix(path.Base(module), ".js"), "-", "_")
}

// outputName returns the path below Prefix of a file that esbuild emitted.
func outputName(output string) string {
	output = filepath.ToSlash(output)
	return output[strings.LastIndex(output, outputDir+"/")+len(outputDir+"/"):]
}
