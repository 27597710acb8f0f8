package apply

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/selvedge-db/selvedge/access/policy"
	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/definition"
	"github.com/selvedge-db/selvedge/api/ratelimit"
	"github.com/selvedge-db/selvedge/api/site"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/query/parse"
	"github.com/selvedge-db/selvedge/rows"
	"github.com/selvedge-db/selvedge/search"
)

// A user declares the collections, streams, roles and other objects of a fabric in one JSON document, the definition. Applying it changes
// whatever differs in the fabric. Two spellings of one setting, such as an explicit and an omitted default, must not count as a difference.

// problems collects the reasons why a definition cannot be applied.
type problems []definition.Problem

func (p *problems) addf(path []string, format string, args ...any) {
	*p = append(*p, definition.Problem{Path: orEmpty(path), Message: fmt.Sprintf(format, args...)})
}

// add records an error unless it is nil.
func (p *problems) add(err error, path ...string) {
	var (
		memberErr *memberError
		apiErr    *api.Error
	)
	switch {
	case errors.As(err, &memberErr):
		p.add(memberErr.error, slices.Concat(path, memberErr.path)...)
	case errors.As(err, &apiErr):
		message := strings.TrimPrefix(apiErr.Message, errcode.Lookup(api.BadParameter).Text+": ")
		*p = append(*p, definition.Problem{Path: orEmpty(path), Message: message, Reason: string(apiErr.Reason)})
	case err != nil:
		p.addf(path, "%v", err)
	}
}

// memberError is an error in a field of a JSON object.
type memberError struct {
	error
	path []string
}

// withPath adds to an error the path of the member that caused it. It returns nil for nil.
func withPath(err error, path ...string) error {
	if err == nil {
		return nil
	}
	return &memberError{err, path}
}

// normalize brings a declared definition into normal form, in which defaults are omitted, so that it can be compared with what
// target.read returns for the fabric. It changes the maps of d.
func normalize(c *api.Call, d *definition.Definition, existing search.Analyzers) (*contents, []definition.Problem) {
	var found problems
	resolveDefaults(d)
	resolveKeys(d, c.Fabric)
	normalizeFailover(&found, d)
	normalizeAll(&found, "regions", d.Regions, normalizeRegion)
	analyzers := normalizeAnalyzers(&found, d, existing)
	normalizeAll(&found, "collections", d.Collections, func(_ string, coll definition.Collection) (definition.Collection, error) {
		return normalizeCollection(coll, analyzers)
	})
	normalizeAll(&found, "views", d.Views, func(name string, v definition.View) (definition.View, error) {
		return normalizeView(name, v, analyzers)
	})
	normalizeAll(&found, "streams", d.Streams, normalizeStream)
	normalizeAll(&found, "roles", d.Roles, func(_ string, r definition.Role) (definition.Role, error) { return normalizeRole(c, d, r) })
	normalizeAll(&found, "issuers", d.Issuers, normalizeIssuer)
	normalizeAll(&found, "graphs", d.Graphs, func(name string, g definition.Graph) (definition.Graph, error) {
		return graphOf(graphRequest(name, g)), nil
	})
	normalizeAll(&found, "materialized", d.Materialized, func(_ string, m definition.Materialized) (definition.Materialized, error) {
		if strings.TrimSpace(m.Query) == "" {
			return m, errors.New("the query is empty")
		}
		return m, normalizeIndexes(m.Indexes, analyzers)
	})
	modules := normalizeModules(&found, d)
	normalizeAll(&found, "functions", d.Functions, func(name string, f definition.Function) (definition.Function, error) {
		if f.Attempts != 0 && f.Stream == "" && f.Schedule == "" {
			return f, withPath(errors.New("attempts needs a stream or a schedule"), "attempts")
		}
		fn, err := deployRequest(name, f, modules).Normalize(c, "")
		return functionOf(&fn, f.Code, f.SourceMap), err
	})
	normalizeAll(&found, "pipelines", d.Pipelines, func(name string, p definition.Pipeline) (definition.Pipeline, error) {
		p.Active = nilIfTrue(trueIfNil(p.Active))
		// Deploying a pipeline (a streaming SQL job) that reads the change stream of a collection turns that stream on.
		for _, input := range pipelineTargets(name, p.Program) {
			collection, ok := rows.PublisherOf(input)
			if coll, declared := d.Collections[collection]; ok && declared {
				coll.Events = true
				d.Collections[collection] = coll
			}
		}
		return p, nil
	})
	found.add(ratelimit.Limits(d.SubjectLimits).Check(), "subjectLimits")
	files, err := site.Describe(d.Files)
	found.add(err, "files")
	normalizeSite(&found, d, files)
	return &contents{Definition: *d, Digests: digestsOf(files), modules: modules}, found
}

func normalizeAll[T any](found *problems, section string, objects map[string]T, normal func(name string, object T) (T, error)) {
	for _, name := range sortedKeys(objects) {
		var err error
		objects[name], err = normal(name, objects[name])
		found.add(err, section, name)
	}
}

func normalizeRole(c *api.Call, d *definition.Definition, r definition.Role) (definition.Role, error) {
	parsed, err := policy.ParseRole(valueOf(r))
	if err != nil {
		return r, err
	}
	// Naming a collection under "rows" or "fields" implicitly grants read access to it. A definition must state that right explicitly.
	if implied := parsed.Review(policy.Catalog{}).Readable; len(implied) > 0 {
		section := "fields"
		if hasKey(r.Rows, implied[0]) {
			section = "rows"
		}
		declared := slices.Concat(sortedKeys(d.Collections), sortedKeys(d.Streams), sortedKeys(d.Materialized))
		if _, exists := c.Fabric.Collection(implied[0]); !exists && !slices.Contains(declared, implied[0]) && implied[0] != "*" && !isEventStream(implied[0]) {
			return r, withPath(errUndeclared(implied[0], declared), section, implied[0])
		}
		return r, withPath(fmt.Errorf(`this entry alone grants read access to %q; name the right under "collections" to confirm it, or [] for none`, implied[0]), section, implied[0])
	}
	return convert[definition.Role](parsed.Value())
}

func errUndeclared(name string, declared []string) error {
	if meant := parse.Nearest(name, declared); meant != "" {
		return fmt.Errorf("the collection or stream %q is not declared (did you mean %q?)", name, meant)
	}
	return fmt.Errorf("the collection or stream %q is not declared", name)
}

func normalizeIssuer(name string, declared definition.Issuer) (definition.Issuer, error) {
	d, err := convert[api.Issuer](declared)
	if err == nil {
		d, err = d.Check(name)
	}
	if err != nil {
		return declared, err
	}
	return convert[definition.Issuer](d)
}
