package lint

import (
	"go/ast"
	"go/token"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// systemName matches the names that a system collection can have.
var systemName = regexp.MustCompile(`^_(system\.)?[A-Za-z][A-Za-z0-9_-]*$`)

// otherNames look like system collections, but are not. They are fields of documents and tokens, path segments, the suffix of an index, a virtual collection, and names in Redis and Lua.
const otherNames = `_ATTRIBUTE _G _PATHS _VERSION _admin _api _claim_names _db _delete _error _fabric _from _id _json _key _mm _moved _next _oldRev _open _query _rev _ro _start _system _tenant _to _ws _collections`

// checkSystemNames keeps the server from using a system collection that the table in fabric/reserved does not have.
func checkSystemNames(t *Tree) (out []Finding) {
	known := strings.Fields(otherNames)
	for _, p := range t.Packages {
		if p.Path == "fabric/reserved" {
			eachSystemName(p, func(name string, _ token.Pos) { known = append(known, name) })
		}
	}
	for _, p := range t.Packages {
		if !underAny(p.Path, []string{"access", "api", "cluster", "compute", "fabric", "gateway", "node", "query", "replication", "stream"}) {
			continue
		}
		eachSystemName(p, func(name string, at token.Pos) {
			if !slices.Contains(known, name) {
				fileLine := t.place(at)
				out = append(out, Finding{"system names", fileLine, name + " is not in the table of fabric/reserved; " +
					"add a new system collection there as _system.NAME, or add a text that names no collection to otherNames"})
			}
		})
	}
	return out
}

// eachSystemName visits the string literals outside of tests that could name a system collection.
func eachSystemName(p *Package, visit func(name string, at token.Pos)) {
	for _, f := range p.Files {
		if f.Test {
			continue
		}
		ast.Inspect(f.AST, func(n ast.Node) bool {
			if literal, ok := n.(*ast.BasicLit); ok && literal.Kind == token.STRING {
				if name, _ := strconv.Unquote(literal.Value); systemName.MatchString(name) {
					visit(name, literal.Pos())
				}
			}
			return true
		})
	}
}
