package bundle

import (
	"cmp"
	"path"
	"strings"

	"github.com/evanw/esbuild/pkg/api"

	"github.com/selvedge-db/selvedge/client/js"
)

const clientNamespace = "selvedge"

// clientPlugin resolves the JavaScript client to its embedded sources, unless it is installed. The packages that the client
// imports are searched from dir.
func clientPlugin(dir string) api.Plugin {
	embedded := func(name string) api.OnResolveResult {
		return api.OnResolveResult{Path: path.Join("src", name+".ts"), Namespace: clientNamespace, SideEffects: api.SideEffectsFalse}
	}
	return api.Plugin{Name: "client", Setup: func(p api.PluginBuild) {
		p.OnResolve(api.OnResolveOptions{Filter: "^" + js.Package + "(/offline|/react|/testing)?$"}, func(a api.OnResolveArgs) (api.OnResolveResult, error) {
			// PluginData marks the nested search, which calls this callback again.
			if a.PluginData != nil || len(p.Resolve(a.Path, api.ResolveOptions{ResolveDir: a.ResolveDir, Kind: a.Kind, PluginData: true}).Errors) == 0 {
				return api.OnResolveResult{}, nil
			}
			return embedded(cmp.Or(strings.TrimPrefix(a.Path, js.Package), "index")), nil
		})
		p.OnResolve(api.OnResolveOptions{Filter: `^\./`, Namespace: clientNamespace}, func(a api.OnResolveArgs) (api.OnResolveResult, error) {
			return embedded(strings.TrimSuffix(a.Path, ".js")), nil
		})
		p.OnLoad(api.OnLoadOptions{Filter: ".", Namespace: clientNamespace}, func(a api.OnLoadArgs) (api.OnLoadResult, error) {
			data, err := js.Sources.ReadFile(a.Path)
			text := string(data)
			return api.OnLoadResult{Contents: &text, Loader: api.LoaderTS, ResolveDir: dir}, err
		})
	}}
}
