package bundle

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/evanw/esbuild/pkg/api"
)

const testFolder = "test"

var testName = regexp.MustCompile(`\.test\.(m?[jt]s|[jt]sx)$`)

// Tests bundles each test file of a project for Node.js into the folder out, and returns the bundles. Node runs no JSX and not all of
// TypeScript, and cannot find the embedded client. It loads the other packages itself. Both folders are absolute. The bundles are relative
// to the project, because Node reads them as patterns, which would match nothing below a folder such as "shop [old]".
func Tests(root, out string) (bundles []string, err error) {
	var entries []api.EntryPoint
	relativeOut, err := filepath.Rel(root, out)
	if err != nil {
		return nil, err
	}
	err = filepath.WalkDir(filepath.Join(root, testFolder), func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && testName.MatchString(path) && !inPackage(strings.TrimPrefix(path, root)) {
			name := strings.TrimPrefix(path, root) // with its extension, so that a.test.js and a.test.ts differ
			entries, bundles = append(entries, api.EntryPoint{InputPath: path, OutputPath: name[1:]}), append(bundles, filepath.ToSlash(relativeOut+name)+".mjs")
		}
		return err
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if len(entries) == 0 {
		return nil, fmt.Errorf("%s has no tests: add a file such as %s/app.test.ts", root, testFolder)
	}
	result := api.Build(api.BuildOptions{AbsWorkingDir: root, EntryPointsAdvanced: entries, Outdir: out, OutExtension: map[string]string{".js": ".mjs"},
		Bundle: true, Write: true, Platform: api.PlatformNode, Format: api.FormatESModule, Sourcemap: api.SourceMapInline,
		Engines: []api.Engine{{Name: api.EngineNode, Version: "26"}},
		Plugins: []api.Plugin{clientPlugin(root), {Name: "packages", Setup: leavePackages}}})
	if len(result.Errors) > 0 {
		return nil, errors.New(strings.TrimSpace(strings.Join(api.FormatMessages(result.Errors, api.FormatMessagesOptions{}), "")))
	}
	return bundles, nil
}

// leavePackages keeps what is installed in node_modules out of a bundle.
func leavePackages(p api.PluginBuild) {
	p.OnResolve(api.OnResolveOptions{Filter: `^[^./]`}, func(a api.OnResolveArgs) (api.OnResolveResult, error) {
		if a.PluginData != nil { // it marks a nested search
			return api.OnResolveResult{}, nil
		}
		found := p.Resolve(a.Path, api.ResolveOptions{ResolveDir: a.ResolveDir, Kind: a.Kind, PluginData: true})
		return api.OnResolveResult{External: a.Kind != api.ResolveEntryPoint && inPackage(found.Path)}, nil
	})
}
