package apply

import (
	"maps"

	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/api/site"
)

func normalizeSite(found *problems, d *definition.Definition, files site.Manifest) {
	options := site.Options(d.Site)
	if options.IsZero() {
		d.Site = definition.Site{}
		return
	}
	found.add(options.Check(files), "site")
	for _, mount := range sortedKeys(options.Handlers) {
		if name := options.Handlers[mount]; !d.Functions[name].Public {
			found.addf([]string{"site", "handlers", mount}, "there is no public function %q: declare it with public: true", name)
		}
	}
}

// withSiteOptions adds the options of a site to the digests of its files, because one step writes both. No file begins with a slash.
func withSiteOptions(digests map[string]string, options definition.Site) map[string]string {
	out := map[string]string{}
	maps.Copy(out, digests)
	if options.Fallback != "" {
		out["/* (fallback)"] = options.Fallback
	}
	for mount, name := range options.Handlers {
		out[mount+" (handler)"] = name
	}
	return out
}
