package apply

import (
	"context"
	"fmt"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/program"
	"github.com/selvedge-db/selvedge/compute/trigger"
)

// sharedModules are the scripts that several functions use. They have no steps of their own: deploying a function stores its modules.
// In normal form a function names them by digest, and Definition.Modules is empty.
type sharedModules map[string]*function.Module

// of returns the modules of a function.
func (s sharedModules) of(f definition.Function) (list []*function.Module) {
	for _, name := range f.Modules {
		if m := s[name]; m != nil {
			list = append(list, m)
		}
	}
	return list
}

// read adds the stored modules with the given digests.
func (s sharedModules) read(ctx context.Context, t *target, digests []string) error {
	for _, digest := range digests {
		if s[digest] == nil {
			list, err := function.ReadModules(ctx, t.call.Fabric, digest)
			if err != nil {
				return err
			}
			s[digest] = list[0]
		}
	}
	return nil
}

// normalizeModules takes the modules out of a definition.
func normalizeModules(found *problems, d *definition.Definition) sharedModules {
	byName, byDigest := sharedModules{}, sharedModules{}
	for name, m := range d.Modules {
		byName[name] = function.NewModule(m.Code, m.SourceMap)
	}
	normalizeAll(found, "functions", d.Functions, func(_ string, f definition.Function) (_ definition.Function, err error) {
		for _, name := range f.Modules {
			if m := byName[name]; m != nil {
				byDigest[m.Digest] = m
			} else {
				err = withPath(fmt.Errorf("the module %.64q is not declared", name), "modules")
			}
		}
		f.Modules = function.Digests(byName.of(f))
		return f, err
	})
	for _, name := range sortedKeys(byName) {
		if m := byName[name]; byDigest[m.Digest] == nil {
			found.addf([]string{"modules", name}, "no function uses this module: remove it")
		} else {
			found.add(program.CheckSource("", m.Source, m.SourceMap), "modules", name)
		}
	}
	d.Modules = nil
	return byDigest
}

// declarations returns the modules as a definition has them.
func (s sharedModules) declarations() map[string]definition.Module {
	out := map[string]definition.Module{}
	for digest, m := range s {
		out[digest] = definition.Module{Code: m.Source, SourceMap: m.SourceMap}
	}
	return out
}

// maxRepeatedBytes bounds the copies of modules in one reply.
const maxRepeatedBytes = 256 << 20

// PullStandalone is Pull for clients that know no shared modules: the code of each function includes its modules.
func (a *Application) PullStandalone(ctx context.Context) (*definition.Definition, error) {
	d, err := a.Pull(ctx)
	if err != nil {
		return nil, err
	}
	modules, size := sharedModules{}, 0
	for name, m := range d.Modules {
		modules[name] = &function.Module{Source: m.Code}
	}
	for _, f := range d.Functions {
		for _, m := range modules.of(f) {
			size += len(m.Source)
		}
	}
	if size > maxRepeatedBytes {
		return nil, api.Fail(api.BadParameter, "a copy of the shared modules in each function would take %d MiB: ask with modules=true, or upgrade selvedge", size>>20)
	}
	for name, f := range d.Functions {
		code := function.Inline(function.Code{Source: f.Code, SourceMap: f.SourceMap}, modules.of(f))
		f.Code, f.SourceMap, f.Modules = code.Source, code.SourceMap, nil
		d.Functions[name] = f
	}
	d.Modules = nil
	return d, nil
}

// collectModules removes unused modules. A failure does not concern the apply, and the next one tries again.
func (t *target) collectModules(ctx context.Context) {
	_ = function.CollectModules(ctx, t.call.Fabric, t.service.Now(), t.runnerEnv().IsStable)
}

// copyPlainFunctions copies in bulk the functions whose deployment creates no stream or subscription, and returns them.
func (r *dryRun) copyPlainFunctions(ctx context.Context) map[string]definition.Function {
	have, copied := r.plan.have, map[string]definition.Function{}
	// After a failure there are no names, and the caller deploys each function.
	names, _ := function.Copy(ctx, r.plan.target.call.Fabric, r.copy.call.Fabric, have.modules, func(f *function.Function) bool {
		return hasKey(have.Functions, f.Name) && f.Stream == "" && len(f.Hosts) == 0 && !hasKey(have.Streams, f.Name+trigger.TimersSuffix)
	})
	for _, name := range names {
		copied[name] = have.Functions[name]
	}
	return copied
}
