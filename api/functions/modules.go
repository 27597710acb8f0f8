package functions

import (
	"regexp"
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/errcode"
)

// checkModules validates the list of a function's shared modules. The caller has validated each.
func (d *DeployRequest) checkModules() error {
	if len(d.Modules) == 0 {
		return nil
	}
	size := len(d.Source)
	for _, m := range d.Modules {
		size += len(m.Source)
	}
	switch digests := function.Digests(d.Modules); {
	case d.SourceMap == "":
		return api.Fail(api.BadParameter, "modules belong to bundled JavaScript: set sourceMap, or omit modules")
	case len(digests) > function.MaxModules || len(slices.Compact(slices.Sorted(slices.Values(digests)))) < len(digests):
		return api.Fail(api.BadParameter, "a function has at most %d shared modules, and each of them once", function.MaxModules).WithReason(errcode.ReasonModuleLimit)
	case size > function.MaxBundleBytes:
		return api.Fail(api.BadParameter, "the code has %d bytes with its shared modules, and may have %d: import fewer or smaller packages", size, function.MaxBundleBytes).
			WithReason(errcode.ReasonModuleLimit)
	}
	return nil
}

// matches searches the code and its shared modules.
func (d *DeployRequest) matches(pattern *regexp.Regexp) bool {
	return pattern.MatchString(d.Source) || slices.ContainsFunc(d.Modules, func(m *function.Module) bool { return m.Matches(pattern) })
}

var usesDatabase = regexp.MustCompile(`(db|kv)\.\w+\(`)

// databaseCode returns the code with those of its shared modules that seem to use the database.
func (d *DeployRequest) databaseCode() string {
	script, _ := function.JoinModules(slices.DeleteFunc(slices.Clone(d.Modules), func(m *function.Module) bool { return !m.Matches(usesDatabase) }))
	return script + d.Source
}
