package api

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"sync"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/query/parse"
	"github.com/selvedge-db/selvedge/value"
)

// scripts are the functions that a query calls: NAME::EXPORT(arguments) is what the deployed function NAME exports as EXPORT, unless a function
// for queries is registered under this name. A query uses one version of each, and what a function gave for some arguments it gives for the same ones again.
type scripts struct {
	functions Functions
	call      *Call
	inner     bool // the query is one of a function

	mu    sync.Mutex
	found map[string]*script
}

type script struct {
	fn      Deployment
	program program
	known   map[string][]byte // results by arguments
	bytes   int               // of those
}

// scriptResults bounds the results that are kept for a function, in bytes.
const scriptResults = 1 << 20

// scriptsOf gives them for a query, nil when it calls none.
func scriptsOf(s *Service, c *Call, text string) query.Scripts {
	if !strings.Contains(text, "::") {
		return nil
	}
	lasting := &Call{Identity: c.Identity, Rights: c.Rights, Tenant: c.Tenant, FabricName: c.FabricName, Fabric: c.Fabric} // a stream of results outlives the call
	return &scripts{functions: FunctionsOf(s), call: lasting, inner: c.inFunction, found: map[string]*script{}}
}

// Find is for package query.
func (s *scripts) Find(ctx context.Context, name string) error {
	_, err := s.find(ctx, name)
	return err
}

func (s *scripts) find(ctx context.Context, name string) (*script, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if known := s.found[name]; known != nil {
		return known, nil
	}
	found := &script{known: map[string][]byte{}}
	err := s.registered(ctx, name, found)
	if errors.Is(err, function.ErrNotFound) {
		err = s.exported(ctx, name, found)
	}
	if errors.Is(err, function.ErrNotFound) {
		return nil, s.unknown(ctx, name)
	}
	if err != nil {
		return nil, functionError(err, name)
	}
	found.program.Inner = s.inner
	s.found[name] = found
	return found, nil
}

// unknown is the error of a name that no function has. It names what the caller could have meant.
func (s *scripts) unknown(ctx context.Context, name string) error {
	all, err := function.All(s.call.Fabric)
	if err != nil {
		return AsError(err)
	}
	var names []string
	for i := range all {
		if s.call.Rights.Worker(all[i].Name).Has(policy.Run) {
			names = append(names, all[i].Name)
		}
	}
	space, export, _ := strings.Cut(name, "::")
	switch near := parse.Nearest(space, names); {
	case near != "":
		if export = s.nearestExport(ctx, near, export); export == "" {
			return Fail(FunctionNotFound, "%s; did you mean the function %s?", quote(name), near)
		}
		return Fail(FunctionNotFound, "%s; did you mean %s::%s?", quote(name), near, export)
	case len(names) == 0:
		return Fail(FunctionNotFound, "%s; no function is deployed here", quote(name))
	}
	const most = 5
	return Fail(FunctionNotFound, "%s; deployed are %s", quote(name), strings.Join(names[:min(len(names), most)], ", "))
}

// exportPattern finds the usual forms of exports: a declaration, or a list of names.
var exportPattern = regexp.MustCompile(`\bexport\s*(?:(?:async\s+)?(?:function|const|let|var)[\s*]+([\w$]+)|\{([^}]*)\})`)

// nearestExport gives the export of a function that has a name but for its case; empty when the code shows none.
func (s *scripts) nearestExport(ctx context.Context, name, export string) string {
	fn, err := function.Find(ctx, s.call.Fabric, name)
	if err != nil {
		return ""
	}
	code, err := fn.Code(ctx, s.call.Fabric)
	if err != nil {
		return ""
	}
	nearest := ""
	for _, found := range exportPattern.FindAllStringSubmatch(code.Source, -1) {
		for one := range strings.SplitSeq(found[1]+found[2], ",") {
			if words := strings.Fields(one); len(words) > 0 && nearest != export && strings.EqualFold(words[len(words)-1], export) {
				nearest = words[len(words)-1]
			}
		}
	}
	return nearest
}

// registered looks for one that is for queries only.
func (s *scripts) registered(ctx context.Context, name string, to *script) error {
	f, err := function.FindForQueries(ctx, s.call.Fabric, name)
	if err != nil {
		return err
	}
	to.fn, to.program = registeredProgram(s.call, &f)
	return nil
}

// exported looks for one that a deployed function exports.
func (s *scripts) exported(ctx context.Context, name string, to *script) (err error) {
	space, export, _ := strings.Cut(name, "::")
	if to.fn, err = function.Find(ctx, s.call.Fabric, space); err != nil {
		return err
	}
	if !s.call.Rights.Worker(space).Has(policy.Run) {
		return Fail(Forbidden, "the right to run the function %s is missing", quote(space))
	}
	to.program = programOf(s.call, &to.fn, func(ctx context.Context) (function.Code, error) { return to.fn.Code(ctx, s.call.Fabric) })
	to.program.Export = export
	return nil
}

// Call is for package query.
func (s *scripts) Call(ctx context.Context, name string, arguments []value.Value) ([]byte, error) {
	one, err := s.find(ctx, name)
	if err != nil {
		return nil, err
	}
	event := value.AppendJSON(nil, value.Array(arguments...))
	if len(event) > eventMost {
		return nil, Fail(ResourceLimit, "%s: the arguments of a function have at most %d bytes, not %d", name, eventMost, len(event))
	}
	key := string(event)
	s.mu.Lock()
	known, found := one.known[key]
	s.mu.Unlock()
	if found {
		return known, nil
	}
	r, err := one.program.run(ctx, s.functions.service.functions.runner, event, pure{})
	if err != nil {
		err = functionError(err, name)
	}
	s.functions.service.functions.logs.add(s.call.area(), &one.fn, s.functions.service.Now(), &r, err)
	if err != nil {
		return nil, untoldFunction(s.call, one.fn.Name, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if one.bytes += len(key) + len(r.Value); one.bytes > scriptResults {
		clear(one.known)
		one.bytes = len(key) + len(r.Value)
	}
	one.known[key] = r.Value
	return r.Value, nil
}

// pure is the host of functions that queries call. They are given no database.
type pure struct{}

// Ask is for package quickjs.
func (pure) Ask(string, []byte) []byte {
	return (&quickjs.Failure{Message: "a function that a query calls has no database: give it what it needs"}).Answer()
}

// Alive is for package quickjs.
func (pure) Alive() {}
