package lint

import (
	"go/ast"
	"go/token"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// creatableName matches the names with an underscore in front that users can give a collection (with isSystem).
var creatableName = regexp.MustCompile(`^_[A-Za-z][A-Za-z0-9_-]*$`)

const (
	// releasedSystemNames is closed: users of a released version may have a collection with any other creatable name.
	releasedSystemNames = `_apikeys _audit _collections _config _fabrics _functioncode _functionreplies _functions _graphs _locations
		_materialized _owners _pipelines _pipelinestates _queryfunctions _restql _roles _schedules _schema _schema_local _slices _tenants
		_timers _users`
	// otherNames look like them and name members of documents, parts of paths and the like.
	otherNames = `_ATTRIBUTE _PATHS _admin _api _db _delete _fabric _from _id _key _mm _moved _oldRev _open _query _rev _start _system _tenant _to _ws`
)

// checkSystemNames keeps the server from taking a name for a collection that users may have created.
func checkSystemNames(t *Tree) (out []Finding) {
	known := strings.Fields(releasedSystemNames + " " + otherNames)
	for _, p := range t.Packages {
		if !underAny(p.Path, []string{"access", "api", "cluster", "compute", "fabric", "gateway", "node", "query", "replication"}) {
			continue
		}
		for _, f := range p.Files {
			if f.Test {
				continue
			}
			ast.Inspect(f.AST, func(n ast.Node) bool {
				literal, ok := n.(*ast.BasicLit)
				if !ok || literal.Kind != token.STRING {
					return true
				}
				if name, _ := strconv.Unquote(literal.Value); creatableName.MatchString(name) && !slices.Contains(known, name) {
					out = append(out, Finding{"system names", t.place(literal.Pos()), "users can create a collection " + name +
						"; name a new system collection _system." + name[1:] + ", or add a text that names no collection to otherNames"})
				}
				return true
			})
		}
	}
	return out
}
