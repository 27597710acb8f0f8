// Package udf runs the user-defined functions that a query calls. NAME::EXPORT(arguments) calls the export EXPORT of the deployed
// function NAME, unless a function for queries is registered under that name. The code has no access to the database.
package udf

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"regexp"
	"strings"
	"sync"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/program"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/reply"
	"github.com/selvedge-db/selvedge/compute/trigger"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/fabric"
	"github.com/selvedge-db/selvedge/internal/env"
	"github.com/selvedge-db/selvedge/query/parse"
	"github.com/selvedge-db/selvedge/value"
)

// Config describes the query that calls the functions.
type Config struct {
	Tenant, FabricName string
	Fabric             *fabric.Fabric
	Rights             *policy.Rights // of the query's caller
	Nested             bool           // a function runs the query
	Runner             program.Runner
	Log                *trigger.Log
	Clock              env.Clock
}

// Resolver finds and calls the functions of one query. It uses one version of each, and caches the results by arguments. A
// deployed function needs the caller's right to run it; policy.Rights calls such a function a worker.
type Resolver struct {
	cfg Config

	mu      sync.Mutex
	scripts map[string]*script
}

// NewResolver returns the resolver for a query.
func NewResolver(cfg Config) *Resolver { return &Resolver{cfg: cfg, scripts: map[string]*script{}} }

// script is a resolved function with its cached results.
type script struct {
	fn      function.Function
	program program.Program
	results map[string][]byte // by arguments
	bytes   int               // the size of the results and their keys
}

// maxCachedResultBytes bounds the results that are kept for a function, in bytes.
const maxCachedResultBytes = 1 << 20

// Find implements query.Scripts.
func (s *Resolver) Find(ctx context.Context, name string) error {
	_, err := s.find(ctx, name)
	return err
}

func (s *Resolver) find(ctx context.Context, name string) (*script, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if known := s.scripts[name]; known != nil {
		return known, nil
	}
	found := &script{results: map[string][]byte{}}
	err := s.findRegistered(ctx, name, found)
	if errors.Is(err, function.ErrNotFound) {
		err = s.findExport(ctx, name, found)
	}
	if errors.Is(err, function.ErrNotFound) {
		return nil, s.notFoundError(ctx, name)
	}
	if err != nil {
		return nil, reply.Translate(err, name)
	}
	found.program.Nested = s.cfg.Nested
	s.scripts[name] = found
	return found, nil
}

// notFoundError returns the error for a name that no function has, with a suggestion.
func (s *Resolver) notFoundError(ctx context.Context, name string) error {
	all, err := function.All(s.cfg.Fabric)
	if err != nil {
		return errcode.From(err)
	}
	var names []string
	for i := range all {
		if s.cfg.Rights.Worker(all[i].Name).Has(policy.Run) {
			names = append(names, all[i].Name)
		}
	}
	namespace, export, _ := strings.Cut(name, "::")
	switch near := parse.Nearest(namespace, names); {
	case near != "":
		if export = s.nearestExport(ctx, near, export); export == "" {
			return errcode.Fail(errcode.FunctionNotFound, "%s; did you mean the function %s?", errcode.Quote(name), near)
		}
		return errcode.Fail(errcode.FunctionNotFound, "%s; did you mean %s::%s?", errcode.Quote(name), near, export)
	case len(names) == 0:
		return errcode.Fail(errcode.FunctionNotFound, "%s; no function is deployed here", errcode.Quote(name))
	}
	const maxListed = 5
	return errcode.Fail(errcode.FunctionNotFound, "%s; deployed are %s", errcode.Quote(name), strings.Join(names[:min(len(names), maxListed)], ", "))
}

// exportPattern finds the usual forms of exports: a declaration, or a list of names.
var exportPattern = regexp.MustCompile(`\bexport\s*(?:(?:async\s+)?(?:function|const|let|var)[\s*]+([\w$]+)|\{([^}]*)\})`)

// nearestExport returns the export of a function that equals a name when case is ignored, or "" if the code shows none.
func (s *Resolver) nearestExport(ctx context.Context, name, export string) string {
	fn, err := function.Find(ctx, s.cfg.Fabric, name)
	if err != nil {
		return ""
	}
	code, err := fn.Code(ctx, s.cfg.Fabric)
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

// findRegistered finds a function that is registered for queries.
func (s *Resolver) findRegistered(ctx context.Context, name string, target *script) error {
	f, err := function.FindQueryFunction(ctx, s.cfg.Fabric, name)
	if err != nil {
		return err
	}
	target.fn, target.program = Program(s.cfg.Tenant, s.cfg.FabricName, &f)
	return nil
}

// findExport finds an export of a deployed function.
func (s *Resolver) findExport(ctx context.Context, name string, target *script) (err error) {
	namespace, export, _ := strings.Cut(name, "::")
	if target.fn, err = function.Find(ctx, s.cfg.Fabric, namespace); err != nil {
		return err
	}
	if !s.cfg.Rights.Worker(namespace).Has(policy.Run) {
		return errcode.Fail(errcode.Forbidden, "the right to run the function %s is missing", errcode.Quote(namespace))
	}
	target.program = program.New(s.cfg.Tenant, s.cfg.FabricName, &target.fn, func(ctx context.Context) (function.Code, error) { return target.fn.Code(ctx, s.cfg.Fabric) })
	target.program.Export = export
	return nil
}

// Call implements query.Scripts.
func (s *Resolver) Call(ctx context.Context, name string, arguments []value.Value) ([]byte, error) {
	script, err := s.find(ctx, name)
	if err != nil {
		return nil, err
	}
	event := value.AppendJSON(nil, value.Array(arguments...))
	if len(event) > program.MaxEventBytes {
		return nil, errcode.Fail(errcode.ResourceLimit, "%s: the arguments of a function may have at most %d bytes, not %d", name, program.MaxEventBytes, len(event))
	}
	key := string(event)
	s.mu.Lock()
	known, found := script.results[key]
	s.mu.Unlock()
	if found {
		return known, nil
	}
	r, err := script.program.Run(ctx, s.cfg.Runner, event, queryFunctionHost{})
	if err != nil {
		err = reply.Translate(err, name)
	}
	s.cfg.Log.Record(&script.fn, s.cfg.Clock.WallMs(), &r, err)
	if err != nil {
		return nil, reply.Redact(err, script.fn.Name, s.cfg.Rights.Worker(script.fn.Name).Has(policy.Read))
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
	return (&quickjs.Failure{Message: "a function that a query calls has no database: pass the data as arguments"}).Answer()
}

// Alive implements quickjs.Host.
func (queryFunctionHost) Alive() {}

// Program returns the program of a function that is registered for queries.
func Program(tenant, fabricName string, f *function.QueryFunction) (function.Function, program.Program) {
	sum := sha256.Sum256([]byte(f.Code))
	fn := function.Function{Name: f.Name, Version: hex.EncodeToString(sum[:6])}
	code := function.Code{Source: "export default (" + strings.TrimRight(f.Code, "; \t\r\n") + "\n)"}
	p := program.New(tenant, fabricName, &fn, func(context.Context) (function.Code, error) { return code, nil })
	p.Export = "default"
	return fn, p
}
