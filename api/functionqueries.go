package api

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"sync"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/program"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/query"
	"github.com/selvedge-db/selvedge/query/parse"
	"github.com/selvedge-db/selvedge/value"
)

// scripts resolves the functions that a query calls. NAME::EXPORT(arguments)
// calls the export EXPORT of the deployed function NAME, unless a function for
// queries is registered under that name. A query uses one version of each
// function, and caches the results by arguments.
type scripts struct {
	functions Functions
	call      *Call
	nested    bool // a function runs the query

	mu    sync.Mutex
	found map[string]*script
}

type script struct {
	fn      Deployment
	program program.Program
	results map[string][]byte // by arguments
	bytes   int               // the size of the results and their keys
}

// maxCachedResultBytes bounds the results that are kept for a function, in bytes.
const maxCachedResultBytes = 1 << 20

// scriptsOf returns the scripts for a query, or nil if it cannot call any.
func scriptsOf(s *Service, c *Call, text string) query.Scripts {
	if !strings.Contains(text, "::") {
		return nil
	}
	detached := &Call{Identity: c.Identity, Rights: c.Rights, Tenant: c.Tenant, FabricName: c.FabricName, Fabric: c.Fabric} // a stream of results outlives the call
	return &scripts{functions: FunctionsOf(s), call: detached, nested: c.inFunction, found: map[string]*script{}}
}

// Find implements query.Scripts.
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
	found := &script{results: map[string][]byte{}}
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
	found.program.Nested = s.nested
	s.found[name] = found
	return found, nil
}

// unknown returns the error for a name that no function has, with a suggestion.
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
	namespace, export, _ := strings.Cut(name, "::")
	switch near := parse.Nearest(namespace, names); {
	case near != "":
		if export = s.nearestExport(ctx, near, export); export == "" {
			return Fail(FunctionNotFound, "%s; did you mean the function %s?", quote(name), near)
		}
		return Fail(FunctionNotFound, "%s; did you mean %s::%s?", quote(name), near, export)
	case len(names) == 0:
		return Fail(FunctionNotFound, "%s; no function is deployed here", quote(name))
	}
	const maxListed = 5
	return Fail(FunctionNotFound, "%s; deployed are %s", quote(name), strings.Join(names[:min(len(names), maxListed)], ", "))
}

// exportPattern finds the usual forms of exports: a declaration, or a list of names.
var exportPattern = regexp.MustCompile(`\bexport\s*(?:(?:async\s+)?(?:function|const|let|var)[\s*]+([\w$]+)|\{([^}]*)\})`)

// nearestExport returns the export of a function that equals a name when case is ignored, or "" if the code shows none.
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
		for item := range strings.SplitSeq(found[1]+found[2], ",") {
			if words := strings.Fields(item); len(words) > 0 && nearest != export && strings.EqualFold(words[len(words)-1], export) {
				nearest = words[len(words)-1]
			}
		}
	}
	return nearest
}

// registered finds a function that is registered for queries.
func (s *scripts) registered(ctx context.Context, name string, target *script) error {
	f, err := function.FindForQueries(ctx, s.call.Fabric, name)
	if err != nil {
		return err
	}
	target.fn, target.program = registeredProgram(s.call, &f)
	return nil
}

// exported finds an export of a deployed function.
func (s *scripts) exported(ctx context.Context, name string, target *script) (err error) {
	namespace, export, _ := strings.Cut(name, "::")
	if target.fn, err = function.Find(ctx, s.call.Fabric, namespace); err != nil {
		return err
	}
	if !s.call.Rights.Worker(namespace).Has(policy.Run) {
		return Fail(Forbidden, "the right to run the function %s is missing", quote(namespace))
	}
	target.program = program.New(s.call.Tenant, s.call.FabricName, &target.fn, func(ctx context.Context) (function.Code, error) { return target.fn.Code(ctx, s.call.Fabric) })
	target.program.Export = export
	return nil
}

// Call implements query.Scripts.
func (s *scripts) Call(ctx context.Context, name string, arguments []value.Value) ([]byte, error) {
	script, err := s.find(ctx, name)
	if err != nil {
		return nil, err
	}
	event := value.AppendJSON(nil, value.Array(arguments...))
	if len(event) > maxEventBytes {
		return nil, Fail(ResourceLimit, "%s: the arguments of a function have at most %d bytes, not %d", name, maxEventBytes, len(event))
	}
	key := string(event)
	s.mu.Lock()
	known, found := script.results[key]
	s.mu.Unlock()
	if found {
		return known, nil
	}
	r, err := script.program.Run(ctx, s.functions.service.functions.runner, event, queryFunctionHost{})
	if err != nil {
		err = functionError(err, name)
	}
	s.functions.service.functions.logOf(s.call.area()).Record(&script.fn, s.functions.service.Now(), &r, err)
	if err != nil {
		return nil, errorForCaller(s.call, script.fn.Name, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if script.bytes += len(key) + len(r.Value); script.bytes > maxCachedResultBytes {
		clear(script.results)
		script.bytes = len(key) + len(r.Value)
	}
	script.results[key] = r.Value
	return r.Value, nil
}

// queryFunctionHost is the host of functions that queries call. They have no database.
type queryFunctionHost struct{}

// Ask implements quickjs.Host.
func (queryFunctionHost) Ask(string, []byte) []byte {
	return (&quickjs.Failure{Message: "a function that a query calls has no database: give it what it needs"}).Answer()
}

// Alive implements quickjs.Host.
func (queryFunctionHost) Alive() {}
